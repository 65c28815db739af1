//! Prints how long planning again takes in one process for 10,000 machines in 100 clusters, as JSON: for
//! `make bench`.

use mimalloc::MiMalloc;
use nix8s_sim::explore::scale::measure_replanning;

/// The allocator of the binary, so that the measured time is that of the binary.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> std::io::Result<()> {
    let took = measure_replanning(100, 100)?;
    println!("{{\"planNanos\":{},\"runNanos\":{}}}", took.plan.as_nanos(), took.run.as_nanos());
    Ok(())
}
