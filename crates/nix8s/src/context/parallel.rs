//! Runs the same work for several clusters at the same time, because clusters are independent of each other.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::thread;

use crate::context::Cx;

/// How many real clusters are observed at the same time: most of the time is spent waiting for machines.
const REAL_CLUSTER_THREADS_MIN: usize = 8;

/// Runs a function for each item, in as many threads as are useful. Messages and results are in the order of the items.
pub fn map_in_parallel<T: Sync, R: Send>(
    cx: &Cx<'_>,
    items: &[T],
    work: impl Fn(&Cx<'_>, &T) -> R + Sync,
) -> Vec<R> {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let threads = if cx.global.simulate { processors } else { processors.max(REAL_CLUSTER_THREADS_MIN) }
        .min(items.len());
    if threads < 2 {
        return items.iter().map(|item| work(cx, item)).collect();
    }
    let next = AtomicUsize::new(0);
    let mut done: Vec<(usize, Vec<String>, R)> = thread::scope(|scope| {
        let take = || {
            let mut done = Vec::new();
            loop {
                let at = next.fetch_add(1, Ordering::Relaxed);
                let Some(item) = items.get(at) else { return done };
                let out = cx.out.fork_collecting();
                let result = work(&Cx { global: cx.global, out: &out, project: cx.project.clone() }, item);
                done.push((at, out.into_messages(), result));
            }
        };
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(take)).collect();
        let ended = threads.into_iter().map(|thread| thread.join());
        ended.flat_map(|done| done.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    });
    done.sort_by_key(|(at, ..)| *at);
    let tell = |(_, messages, result): (usize, Vec<String>, R)| {
        messages.iter().for_each(|text| cx.out.print_message(text));
        result
    };
    done.into_iter().map(tell).collect()
}
