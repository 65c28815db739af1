//! Plans the four procedures that a user can request: a restore, a recovery, a CA rotation and a secret delivery.
//!
//! A plan begins by writing a record on the control planes, which blocks all other plans. Each plan is made from what the machines
//! report, so planning again continues an interrupted procedure.

mod check;
mod deliver;
mod recover;
mod refusal;
mod renumber;
mod restore;
mod rotate;
mod sequence;
mod survey;
mod way_back;

pub use check::accept_procedure;
pub use check::check_procedure;
pub use check::is_covered_by;
pub use deliver::plan_delivery;
pub use recover::plan_recovery;
pub use refusal::Refusal;
pub use renumber::plan_renumbering;
pub use restore::BackupToken;
pub use restore::RestoreRequest;
pub use restore::plan_restore;
pub use restore::plan_restore_end;
pub use restore::returns_to_earlier_release;
pub use rotate::plan_cancellation;
pub use rotate::plan_rotation;
pub use sequence::ProcedurePlan;
pub use survey::Survey;
pub use survey::SurveyedMachine;
pub use survey::ensure_no_member_is_left_out;
pub use way_back::DowngradeSteps;
pub use way_back::plan_downgrade;
