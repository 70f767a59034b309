//! A disk in memory that does the worst that the contract of [`Disk`] allows.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::rc::Rc;

use crate::Disk;
use crate::random::Random;

/// Bytes that reach the disk together. Real sectors are larger, but so are real frames.
const SECTOR: usize = 16;

#[derive(Debug, Default)]
struct MemoryFile {
    /// What a read returns.
    bytes: Vec<u8>,
    /// What a power loss keeps for certain.
    durable: Vec<u8>,
    unsynced: Vec<Range<usize>>,
}

impl MemoryFile {
    fn sync(&mut self) {
        self.durable.resize(self.bytes.len(), 0);
        for range in self.unsynced.drain(..) {
            self.durable[range.clone()].copy_from_slice(&self.bytes[range]);
        }
    }

    fn lose_power(&mut self, random: &mut Random) {
        if random.one_in(2) {
            self.durable.resize(self.bytes.len(), 0);
        }
        for range in self.unsynced.drain(..) {
            let lost = random.pick(&[0, 1, 2, 8]);
            let end = range.end.min(self.durable.len());
            for start in (range.start..end).step_by(SECTOR) {
                let sector = start..end.min(start + SECTOR);
                if !random.one_in(lost) {
                    self.durable[sector.clone()].copy_from_slice(&self.bytes[sector]);
                } else if random.one_in(8) {
                    self.durable[sector].fill(random.next() as u8);
                }
            }
        }
        self.bytes.clone_from(&self.durable);
    }
}

type Directory = BTreeMap<u64, Rc<RefCell<MemoryFile>>>;

/// The contents and the behavior of a [`MemoryDisk`].
#[derive(Debug, Default)]
pub(super) struct Drive {
    files: Directory,
    durable: Directory,
    /// Changes of the directory since its last sync: a number that goes, and one that comes.
    unsynced: Vec<(Option<u64>, Directory)>,
    /// After this many more operations all fail, as if the process had been killed there.
    pub(super) fails_after: Option<usize>,
    /// A defect for a negative control: a sync takes effect only at the next write.
    pub(super) syncs_late: bool,
    pub(super) syncs: usize,
    pub(super) created: usize,
}

impl Drive {
    fn change_directory(&mut self, gone: Option<u64>, added: Directory) {
        self.files.retain(|number, _| Some(*number) != gone);
        self.files.extend(added.clone());
        self.unsynced.push((gone, added));
    }

    fn file(&self, file: u64) -> io::Result<Rc<RefCell<MemoryFile>>> {
        let file = self.files.get(&file).cloned();
        file.ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// A handle to a disk, which outlives the replicas that use it.
#[derive(Clone, Debug, Default)]
pub(super) struct MemoryDisk(Rc<RefCell<Drive>>);

impl MemoryDisk {
    pub(super) fn drive(&self) -> RefMut<'_, Drive> {
        self.0.borrow_mut()
    }

    /// Keeps a random part of all that is not synced, in any order.
    pub(super) fn lose_power(&self, random: &mut Random) {
        let drive = &mut *self.drive();
        for (gone, added) in drive.unsynced.drain(..) {
            if random.one_in(2) {
                drive.durable.retain(|number, _| Some(*number) != gone);
                drive.durable.extend(added);
            }
        }
        drive.files.clone_from(&drive.durable);
        for file in drive.files.values() {
            file.borrow_mut().lose_power(random);
        }
    }

    /// Inverts one bit.
    pub(super) fn damage(&self, file: u64, offset: usize) {
        self.drive().file(file).unwrap().borrow_mut().bytes[offset] ^= 1;
    }

    fn operate(&self) -> io::Result<RefMut<'_, Drive>> {
        let mut drive = self.drive();
        match &mut drive.fails_after {
            Some(0) => return Err(io::ErrorKind::Interrupted.into()),
            Some(left) => *left -= 1,
            None => {}
        }
        Ok(drive)
    }
}

impl Disk for MemoryDisk {
    fn list(&self) -> io::Result<Vec<u64>> {
        Ok(self.drive().files.keys().copied().collect())
    }

    fn size(&self, file: u64) -> io::Result<u64> {
        Ok(self.drive().file(file)?.borrow().bytes.len() as u64)
    }

    fn read(&self, file: u64, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let file = self.operate()?.file(file)?;
        buffer.copy_from_slice(&file.borrow().bytes[offset as usize..][..buffer.len()]);
        Ok(())
    }

    fn create(&mut self, file: u64, size: u64) -> io::Result<()> {
        let mut drive = self.operate()?;
        let created = MemoryFile {
            bytes: vec![0; size as usize],
            ..MemoryFile::default()
        };
        drive.created += 1;
        drive.change_directory(None, [(file, Rc::new(created.into()))].into());
        Ok(())
    }

    fn write(&mut self, file: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let drive = self.operate()?;
        if drive.syncs_late {
            drive.files.values().for_each(|f| f.borrow_mut().sync());
        }
        let file = drive.file(file)?;
        let mut file = file.borrow_mut();
        let range = offset as usize..offset as usize + bytes.len();
        if file.bytes.len() < range.end {
            file.bytes.resize(range.end, 0);
        }
        file.bytes[range.clone()].copy_from_slice(bytes);
        file.unsynced.push(range);
        Ok(())
    }

    fn sync(&mut self, file: u64) -> io::Result<()> {
        let mut drive = self.operate()?;
        drive.syncs += 1;
        if !drive.syncs_late {
            drive.file(file)?.borrow_mut().sync();
        }
        Ok(())
    }

    fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        let mut drive = self.operate()?;
        if drive.syncs_late {
            drive.files.values().for_each(|f| f.borrow_mut().sync());
        }
        let file = drive.file(from)?;
        drive.change_directory(Some(from), [(to, file)].into());
        Ok(())
    }

    fn remove(&mut self, file: u64) -> io::Result<()> {
        self.operate()?
            .change_directory(Some(file), Directory::new());
        Ok(())
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        let drive = &mut *self.operate()?;
        drive.durable.clone_from(&drive.files);
        drive.unsynced.clear();
        Ok(())
    }
}
