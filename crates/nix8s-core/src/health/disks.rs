//! File systems that are missing, read-only or nearly full.

use super::Examination;
use super::Problem;
use super::ProblemKind;
use super::Severity;
use super::problem::quote_argument;
use super::problem::quote_text;
use crate::model::MachineName;
use crate::state::vitals::DiskUse;
use crate::state::vitals::Vitals;
use crate::value::size::format_bytes;

/// The used share from which a file system is a problem. The kubelet deletes unused images from 85 %, so a healthy node stays below
/// this share, and it evicts pods from 90 % (k3s: 95 %).
pub const NEARLY_FULL_PERCENT: u8 = 90;

/// The free space below which programs fail: etcd reserves its log in files of 64 MB, and needs two of them to start.
const WRITABLE_BYTES_MIN: u64 = 128 << 20;

/// How many mount points of a machine are reported. More of them have one cause, such as a failed controller.
const MOUNTS_MAX: usize = 8;

pub(super) fn list_disk_problems(
    exam: &Examination<'_>,
    name: &MachineName,
    vitals: &Vitals,
) -> Vec<Problem> {
    let kernel_log = format!("`nix8s logs {name} --kernel`");
    let unmounted = vitals.unmounted.iter().take(MOUNTS_MAX).map(|path| {
        let cause = format!("{} is not mounted on {name}, so its data is missing, and writes go to the system disk", quote_text(path));
        let mount = exam.suggest_command(name, &format!("mount {}", quote_argument(path)));
        let advice = format!("Mount it with {mount}, and restart the pods that use it. If that fails, look for the disk in {kernel_log}.");
        Problem::new(ProblemKind::DiskNotMounted, cause, advice)
    });
    let read_only = vitals.read_only.iter().take(MOUNTS_MAX).map(|path| {
        let cause = format!("{} has become read-only on {name}", quote_text(path));
        let advice = format!(
            "The kernel does that after an error of the disk, which {kernel_log} shows. Replace a failing disk, or run \
             `nix8s reboot {name}` to check the file system."
        );
        Problem::new(ProblemKind::DiskReadOnly, cause, advice)
    });
    let full = vitals.disks.iter().filter(|disk| disk.percent() >= NEARLY_FULL_PERCENT).take(MOUNTS_MAX);
    unmounted.chain(read_only).chain(full.map(|disk| report_full_disk(exam, name, disk))).collect()
}

fn report_full_disk(exam: &Examination<'_>, name: &MachineName, disk: &DiskUse) -> Problem {
    let (path, free) = (disk.path.as_str(), format_bytes(disk.free));
    let cause =
        format!("the disk at {} on {name} is {}% full, with {free} free", quote_text(path), disk.percent());
    let find = exam.suggest_command(name, &format!("du -xahd2 -t50M {}", quote_argument(path)));
    let is_for_system = ["/", "/nix", "/var", "/var/lib"].contains(&path);
    let advice = if path == "/boot" {
        "Keep fewer systems: lower `configurationLimit` of the boot loader in the NixOS options, and run `nix8s apply`.".to_owned()
    } else if is_for_system {
        format!(
            "Find large files with {find}. On the machine, `nix-collect-garbage`, `crictl rmi --prune` and \
             `journalctl --vacuum-size=100M` free space. Do not delete etcd's files."
        )
    } else {
        format!("Find large files with {find}, and delete or move data. Do not delete etcd's files.")
    };
    let is_for_kubernetes = is_for_system || exam.cluster.distribution.row().etcd_data.starts_with(path);
    let severity = if is_for_kubernetes && disk.free < WRITABLE_BYTES_MIN {
        Severity::Critical
    } else {
        Severity::Warning
    };
    Problem::new(ProblemKind::DiskFull, cause, advice).with_severity(severity)
}

/// Whether a problem makes programs fail, and so explains failed units and a stopped Kubernetes.
pub(super) fn stops_writes(problem: &Problem) -> bool {
    problem.kind == ProblemKind::DiskReadOnly
        || problem.kind == ProblemKind::DiskFull && problem.severity == Severity::Critical
}
