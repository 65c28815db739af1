//! Creates, finds, opens and tests the backups of a real or simulated cluster.

mod check;
mod create;
mod doctor;
mod find;
mod place;
mod record;

pub use check::check_backup;
pub use create::create_backup;
pub use doctor::examine_backups;
pub use find::FoundBackup;
pub use find::format_size;
pub use find::list_backups;
pub use find::open_backup;
pub use find::warn_about_future_dates;
pub use record::read_clock;
pub use record::read_last_backup;
