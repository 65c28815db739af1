//! Keeps the memory of servers small.

/// Turns transparent huge pages off for this process. With huge pages, the allocator holds megabytes for each thread: a third of a
/// server's memory, without any gain in speed.
pub fn use_small_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
