//! Single values, such as names, addresses, versions, digests and secrets, and the syntax that they are written in.

mod age;
mod destination;
pub mod digest;
pub mod images;
mod list;
pub mod maintenance;
mod name;
mod networks;
pub mod redacted;
pub mod size;
pub mod syntax;
mod version;

pub use age::format_age;
pub use age::format_seconds;
pub use destination::*;
pub use list::List;
pub use name::*;
pub use networks::*;
pub use version::*;
