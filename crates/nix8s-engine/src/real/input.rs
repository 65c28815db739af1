//! The standard input of a local program, and whether the program has read any of it.

use std::fs::File;
use std::io;
use std::io::PipeReader;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::process::Stdio;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;

use rustix::io::ioctl_fionread;
use tokio::io::AsyncWriteExt;
use tokio::process::ChildStdin;

/// The standard input of a program.
#[derive(Clone, Copy)]
pub(super) enum Input<'a> {
    /// The input is empty.
    None,
    /// These bytes, then the end of the input.
    Whole(&'a [u8]),
    /// These bytes, after which the input stays open while the program runs. EOF tells the program that nix8s is gone.
    Open(&'a [u8]),
    /// These bytes and a file, which is never in memory as a whole, then the end of the input.
    AndFile(&'a [u8], &'a File),
    /// These bytes and more bytes, then the end of the input.
    AndBytes(&'a [u8], &'a [u8]),
}

/// The size of the chunks in which a file is streamed.
const CHUNK_BYTES: usize = 64 * 1024;

/// Feeds a program's stdin pipe, and tracks how much of the input is still unread.
pub(super) struct InputPipe {
    /// A duplicate of the pipe's read end, for querying the number of unread bytes.
    end: PipeReader,
    given: AtomicUsize,
}

impl InputPipe {
    /// Creates a pipe. Returns the read end for the program, the write end for nix8s, and the tracker.
    pub(super) fn create() -> io::Result<(Stdio, ChildStdin, Self)> {
        let (end, managed) = io::pipe()?;
        let theirs = Stdio::from(end.try_clone()?);
        let managed = ChildStdin::from_std(OwnedFd::from(managed).into())?;
        Ok((theirs, managed, Self { end, given: AtomicUsize::new(0) }))
    }

    /// Writes the program's input. With [`Input::Open`], stdin stays open until this future is dropped. Write errors are ignored:
    /// if a program does not read all of its input, its exit status explains why.
    pub(super) async fn feed(&self, mut stdin: ChildStdin, input: Input<'_>) {
        let _ = match input {
            Input::None => Ok(()),
            Input::Whole(text) | Input::Open(text) => self.write(&mut stdin, text).await,
            Input::AndBytes(text, more) => match self.write(&mut stdin, text).await {
                Ok(()) => self.write(&mut stdin, more).await,
                failed => failed,
            },
            Input::AndFile(text, file) => self.write_with_file(&mut stdin, text, file).await,
        };
        if let Input::Open(_) = input {
            std::future::pending::<()>().await;
        }
    }

    async fn write(&self, stdin: &mut ChildStdin, mut text: &[u8]) -> io::Result<()> {
        while !text.is_empty() {
            let given = stdin.write(text).await?;
            self.given.fetch_add(given, Ordering::Relaxed);
            text = &text[given..];
        }
        Ok(())
    }

    async fn write_with_file(&self, stdin: &mut ChildStdin, text: &[u8], file: &File) -> io::Result<()> {
        self.write(stdin, text).await?;
        let (mut part, mut at) = (vec![0; CHUNK_BYTES], 0);
        loop {
            let read = file.read_at(&mut part, at)?;
            if read == 0 {
                return Ok(());
            }
            self.write(stdin, &part[..read]).await?;
            at += u64::try_from(read).expect("a part is small");
        }
    }

    /// Whether the program has read none of this input.
    pub(super) fn is_unread(&self) -> bool {
        let given = self.given.load(Ordering::Relaxed);
        ioctl_fionread(&self.end).is_ok_and(|left| usize::try_from(left) == Ok(given))
    }
}
