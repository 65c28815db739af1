//! What carrying out a plan guarantees: order, lanes, approval, stopping, and the event log.

mod effects;
mod etcd;
mod guard;
mod install;
mod order;
mod scripts;
