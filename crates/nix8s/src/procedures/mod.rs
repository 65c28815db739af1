//! Connects the engine's procedures with the user: opens their secret inputs, shows their plans, asks, and explains their errors.

mod deliver;
mod drill;
mod inputs;
mod order;
mod preview;

pub use deliver::Delivery;
pub use deliver::deliver_secrets;
pub use drill::run_drill;
pub use inputs::ensure_secrets_are_writable;
pub use inputs::find_control_plane;
pub use inputs::open_delivery_supplies;
pub use inputs::open_restore_supplies;
pub use inputs::resolve_restart;
pub use order::Order;
