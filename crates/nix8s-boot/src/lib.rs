//! Boots machines over the network with DHCP, TFTP and HTTP, and decides what each of them boots.
//!
//! Protocols are functions of the request, the state and the time. Only `serve` and `http` have sockets.

pub mod dhcp;
pub mod http;
pub mod image;
pub mod interface;
pub mod journal;
pub mod kernel;
pub mod known;
pub mod loader;
pub mod news;
pub mod reports;
pub mod script;
pub mod serve;
pub mod server;
pub mod state;
pub mod tftp;
pub mod tls;
pub mod token;
mod trial;
