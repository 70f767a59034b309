//! Records a rewind (a loss of acknowledged writes) in a replicated store. An operator's command leaves a *note*, a
//! file in a member's directory. When the member starts, it turns the note into a *mark*, a replicated row that tells
//! runs not to repeat at-most-once calls blindly.

use crane_core::run::{Rewind, Rewinds};
use tokio::time::sleep;

use super::{PAUSE, ReplicatedStore};
use crate::embedded::rewound::Note;
use crate::{Error, rewinds};

impl ReplicatedStore {
    /// Waits until this node is a member that has caught up and, if it has a note, until the cluster has the
    /// corresponding mark. `known` are the marks that its local copy had before the start.
    pub(super) async fn until_marked(&self, known: &Rewinds) -> Result<(), Error> {
        let dir = &self.shared.options.local.dir;
        loop {
            self.until_ready().await?;
            let Some(note) = Note::read(dir)? else {
                return Ok(());
            };
            match self.mark(&note, known).await {
                Err(Error::Unavailable(_)) => sleep(PAUSE).await,
                marked => return marked.and_then(|()| Note::remove(dir)),
            }
        }
    }

    /// Adds the mark, unless another member has done so for its own note.
    async fn mark(&self, note: &Note, known: &Rewinds) -> Result<(), Error> {
        let last_known = known.all().last().map(|mark| mark.at);
        let covers = |mark: &Rewind| {
            mark.extent >= note.extent
                && Some(mark.at) > last_known
                && note.left_at.is_some_and(|left_at| mark.at >= left_at)
        };
        let at = rewinds::after_all_runs(self, (self.shared.options.local.now)()).await?;
        let add = |marks: &mut Rewinds| {
            if !marks.all().iter().any(covers) {
                marks.mark(at, note.extent, &note.cause);
            }
        };
        rewinds::change(self, &add).await.map(drop)
    }
}
