//! The part of a PostgreSQL writer task that sends writes to key-value tables. A *group* is the batch of writes that
//! the writer took from its queue. A *fenced* write needs the ownership of a shard, so it is sent only while the node
//! has a lease, whose number is its *incarnation*.

use super::{Stop, Writer};
use crate::RowWrite;
use crate::metrics::{self, Trouble};
use crate::postgres::batch::Group;
use crate::postgres::rows;
use crate::postgres::shared::Delays;

impl Writer {
    /// Sends the group's row writes that `is_due` selects, and records their outcomes.
    pub(super) async fn rows(
        &mut self,
        group: &mut Group,
        is_due: fn(&RowWrite) -> bool,
    ) -> Result<(), Stop> {
        let mut writes = group.row_writes();
        writes.retain(|(_, write)| is_due(write));
        let calls = rows::Calls::of(writes);
        let mut outcomes = calls.refused;
        let mut stopped = Ok(());
        for call in calls.statements {
            match self.row_writes(&call).await {
                Ok(more) => outcomes.extend(more),
                Err(stop) => {
                    stopped = Err(stop);
                    break;
                }
            }
        }
        for (job, outcome) in outcomes {
            group.settle(job, outcome);
        }
        stopped
    }

    /// Sends one statement of row writes, and repeats it after temporary errors until the database responds or the
    /// node's lease is over.
    async fn row_writes(&mut self, call: &rows::Call<'_>) -> Result<Vec<rows::Outcome>, Stop> {
        let mut delays = Delays::new(self.shared.lease.ttl());
        loop {
            let me = match self.shared.incarnation() {
                Some(me) => me,
                None if call.is_fenced() => return Err(Stop::LeaseOver),
                None => 0,
            };
            let (statement, params) = call.statement(&me);
            let answer = self.write(statement, &params).await;
            let answer = answer.and_then(|rows| call.outcomes(&rows));
            match self.endure(answer, &mut delays).await {
                Ok(Some(outcomes)) => return Ok(outcomes),
                Ok(None) => {}
                Err(Stop::Refused(problem)) if problem.is_of_values() => {
                    metrics::error(Trouble::RowWrite);
                    let error = problem.into_error("the database refuses a write of rows");
                    return Ok(call.all(&error));
                }
                Err(stop) => return Err(stop),
            }
        }
    }
}
