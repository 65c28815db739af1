//! Sequences of actions, and the generators of the random and the exhaustive search.

use nix8s_sim::fault::step::KINDS;
use nix8s_sim::random::Random;
use serde::Deserialize;
use serde::Serialize;

use crate::action::ACTIONS;
use crate::action::APPLY;

/// The installed cluster that a sequence begins with. It also has two workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shape {
    pub kubeadm: bool,
    pub control_planes: u8,
    /// Whether the configuration has no `policy`, so that each removal needs an approval.
    #[serde(default)]
    pub default_policy: bool,
}

/// An action with its circumstances.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Move {
    pub action: String,
    /// Whether the action runs on the second computer, which has its own state directory.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub elsewhere: bool,
    /// Whether the checkout lacks the latest edit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
    /// The fault of the action's last command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// One of [`KINDS`], at the step with this number.
    AtStep(String, u64),
    /// A kill at this kill point, which may be in the middle of a step.
    Kill(u64),
    /// `--faults many`.
    Many,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sequence(pub Shape, pub Vec<Move>);

impl Move {
    pub fn new(action: impl Into<String>) -> Self {
        Self { action: action.into(), ..Self::default() }
    }
}

impl Shape {
    fn has_machines_of(self, action: &str) -> bool {
        self.control_planes > 1 || !action.contains("cp2")
    }
}

/// Draws two to four actions, with faults, a second computer and an outdated checkout.
pub fn draw_sequence(seed: u64) -> Sequence {
    let random = &mut Random::new(seed, "sequence");
    let shape = Shape {
        kubeadm: random.chance(400),
        control_planes: if random.chance(250) { 1 } else { 3 },
        default_policy: random.chance(500),
    };
    let possible = ACTIONS.iter().filter(|(_, action)| shape.has_machines_of(action));
    let weighted: Vec<&str> = possible.flat_map(|(weight, action)| (0..*weight).map(|_| *action)).collect();
    let members = &["w1", "w2", "cp1", "cp2", "cp3"][..2 + usize::from(shape.control_planes)];
    // Faults lie where two actions meet, so most actions concern the same machine.
    let favourite = random.pick(members).unwrap();
    let mut has_edited = false;
    let moves = (0..random.between(2, 4)).map(|_| {
        let member = if random.chance(500) { favourite } else { random.pick(members).unwrap() };
        let mut action = random.pick(&weighted).unwrap().replace("NODE", member);
        if needs_apply(&action) && random.chance(350) {
            action = format!("{action}; {APPLY}");
        }
        let horizon = *random.pick(&[3, 10, 30]).unwrap();
        let fault = match random.between(0, 19) {
            0..=8 => {
                Some(Fault::AtStep(random.pick(&KINDS).unwrap().0.to_owned(), random.between(0, horizon)))
            }
            9..=10 => Some(Fault::Kill(random.between(1, horizon * 30))),
            11 => Some(Fault::Many),
            _ => None,
        };
        let outdated = has_edited && random.chance(350);
        has_edited |= action.starts_with("edit");
        Move { action, elsewhere: random.chance(250), outdated, fault }
    });
    Sequence(shape, moves.collect())
}

/// Whether an action leaves its work to the next `apply`.
fn needs_apply(action: &str) -> bool {
    let last = action.rsplit("; ").next().unwrap();
    ["edit", "accident", "simulate", "node", "certs renew", "reboot --all --later"]
        .iter()
        .any(|start| last.starts_with(start))
}

/// Every action on each of the small clusters. An action on one machine is tried on the first control plane and on a worker.
fn list_actions(control_planes: u8) -> Vec<String> {
    let possible = ACTIONS.iter().filter(|(_, action)| {
        Shape { kubeadm: false, control_planes, default_policy: false }.has_machines_of(action)
    });
    let mut all: Vec<String> =
        possible.flat_map(|(_, action)| ["cp1", "w1"].map(|member| action.replace("NODE", member))).collect();
    all.dedup();
    all
}

/// Every ordered pair of actions, with one and with three control planes. The distributions alternate.
pub fn list_pairs() -> Vec<Sequence> {
    let mut pairs = Vec::new();
    for control_planes in [3, 1] {
        let actions = list_actions(control_planes);
        for (row, first) in actions.iter().enumerate() {
            pairs.extend(actions.iter().enumerate().map(|(column, second)| {
                let shape = Shape {
                    kubeadm: (row + column + usize::from(control_planes / 2)) % 2 == 0,
                    control_planes,
                    default_policy: (row / 2 + column) % 2 == 0,
                };
                Sequence(shape, vec![Move::new(first), Move::new(second)])
            }));
        }
    }
    pairs
}

/// Every single action, up to the command that carries it out.
pub fn list_single_actions() -> Vec<Sequence> {
    let list = |control_planes: u8| {
        list_actions(control_planes).into_iter().enumerate().map(move |(row, action)| {
            let action = if needs_apply(&action) { format!("{action}; {APPLY}") } else { action };
            // Only k3s has a token to rotate.
            Sequence(
                Shape {
                    kubeadm: row % 2 == 0 && !action.contains("token"),
                    control_planes,
                    default_policy: false,
                },
                vec![Move::new(action)],
            )
        })
    };
    list(3).chain(list(1)).collect()
}

/// The single action with each kind of fault at each of its steps.
pub fn list_step_faults(Sequence(shape, moves): &Sequence, steps: u64) -> Vec<Sequence> {
    let faults = (0..=steps).flat_map(|step| KINDS.map(|(kind, _)| Fault::AtStep(kind.to_owned(), step)));
    faults.map(|fault| Sequence(*shape, vec![Move { fault: Some(fault), ..moves[0].clone() }])).collect()
}
