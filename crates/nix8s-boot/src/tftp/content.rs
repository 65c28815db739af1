//! Resolves a TFTP file name to a loader, or for U-Boot to a menu, a kernel or an initrd.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Weak;

use lru::LruCache;

use crate::image::Part;
use crate::kernel::Cpu;
use crate::server::Server;
use crate::state::BootRequest;

/// The bytes of a transfer.
#[derive(Debug, Clone)]
pub enum Content {
    /// The bytes are in memory.
    Bytes(Arc<[u8]>),
    /// The bytes are in a file of this size.
    File(Arc<File>, usize),
}

impl Content {
    /// The number of bytes.
    pub fn size(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::File(_, size) => *size,
        }
    }

    /// Up to `count` bytes from a position. `None` if the file cannot be read.
    pub fn read_range(&self, at: usize, count: usize) -> Option<Cow<'_, [u8]>> {
        let count = count.min(self.size().saturating_sub(at));
        match self {
            Self::Bytes(bytes) => bytes.get(at..at + count).map(Cow::Borrowed),
            Self::File(file, _) => {
                let mut bytes = vec![0; count];
                file.read_exact_at(&mut bytes, at as u64).ok().map(|()| bytes.into())
            }
        }
    }
}

/// How many clients with a shim are remembered.
const SHIMS_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("it is not zero");

/// Finds the files that clients request.
#[derive(Debug)]
pub struct Files {
    /// The image files that are being sent. Each file is opened once, however many clients request it.
    open: BTreeMap<PathBuf, Weak<File>>,
    /// The directory of the shim that each client has loaded. On some firmware, a shim looks for iPXE in the root directory
    /// instead of its own (ipxe/ipxe#1684, rhboot/shim#300).
    shims: LruCache<IpAddr, String>,
}

impl Default for Files {
    fn default() -> Self {
        Self { open: BTreeMap::new(), shims: LruCache::sparse(SHIMS_MAX) }
    }
}

impl Files {
    /// The content with this name.
    pub fn find(&mut self, server: &Server, client: IpAddr, name: &str) -> Option<Content> {
        match name.trim_start_matches('/').split('/').collect::<Vec<_>>()[..] {
            // The prefix 01 is the hardware type of Ethernet.
            ["pxelinux.cfg", card] => {
                let mac = card.strip_prefix("01-")?.parse().ok()?;
                let booting = BootRequest {
                    loader: "U-Boot",
                    mac,
                    others: &[],
                    cpu: Some(Cpu::Arm64),
                    is_secure: false,
                };
                Some(Content::Bytes(
                    server.choose_boot_action(&booting)?.render_u_boot_menu()?.as_bytes().into(),
                ))
            }
            ["image", image, part] => {
                let path = server
                    .with_state(|state| state.images.path(image, Part::from_name(part)?))?
                    .canonicalize()
                    .ok()?;
                self.open.retain(|_, file| file.strong_count() > 0);
                let shared = self.open.get(&path).and_then(Weak::upgrade);
                let file = shared.or_else(|| File::open(&path).ok().map(Arc::new))?;
                self.open.insert(path, Arc::downgrade(&file));
                let size = file.metadata().ok()?.len().try_into().ok()?;
                Some(Content::File(file, size))
            }
            ref parts => {
                let loader = |name: &str| server.with_state(|state| state.loaders.get(name).cloned());
                let near_shim =
                    self.shims.get(&client).and_then(|folder| loader(&format!("{folder}/{name}")));
                let bytes = near_shim.or_else(|| loader(name))?;
                if let [folder, file] = parts
                    && file.contains("shim")
                {
                    self.shims.put(client, (*folder).to_owned());
                }
                Some(Content::Bytes(bytes))
            }
        }
    }
}
