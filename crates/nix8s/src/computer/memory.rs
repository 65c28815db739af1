//! Keeps the memory of servers small.

/// Turns transparent huge pages off for this process. With them, the allocator holds megabytes for each thread, which is a third of
/// the memory of a server and speeds up nothing that it does.
pub fn use_small_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
