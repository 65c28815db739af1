//! Single values: names, addresses, versions, sizes, ages, destinations, and how lists of them are written.

mod age;
mod destination;
mod list;
mod name;
mod networks;
pub mod size;
mod version;

pub use age::format_age;
pub use age::format_seconds;
pub use destination::*;
pub use list::List;
pub use name::*;
pub use networks::*;
pub use version::*;
