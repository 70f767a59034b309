//! Builds sample runs for the conformance suite: their events, and what a store should return for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::event::{Accepted, Fact, FailureReason, Labels, WaitKind};
use crane_core::payload::Payload;
use crane_core::run::OpenWaits;
use crane_core::{
    Attempt, Epoch, Event, Json, Record, Round, RunId, RunStatus, Seq, StepIndex, Timestamp,
};

use crate::{Append, Encoded, Fence, RunImage, Summary, codec};

/// A reproducible source of numbers (splitmix64, Steele et al. 2014).
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `bound`.
    pub(super) fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound.max(1) as u64).unwrap_or(0)
    }
}

/// A run that a test builds event by event, and writes in batches.
#[derive(Clone)]
pub(super) struct SampleRun {
    pub(super) run: RunId,
    pub(super) labels: Labels,
    status: RunStatus,
    round: Round,
    created_at: Timestamp,
    completed_at: Option<Timestamp>,
    wake_at: Option<Timestamp>,
    waits: Box<[OpenWaits]>,
    pub(super) is_certain: bool,
    records: Vec<Record>,
    /// The payloads, by the index of the record that refers to them.
    payloads: BTreeMap<usize, Payload>,
    /// How many of the events (`records`) were already put into batches for the store.
    told: usize,
}

impl SampleRun {
    /// A run with its first event; `number` makes its id.
    pub(super) fn new(number: u64, created_at: Timestamp, labels: Labels) -> Self {
        let mut random = [0; 10];
        random[2..].copy_from_slice(&Random(number).next().to_be_bytes());
        let mut sample = Self {
            run: RunId::from_time(created_at.as_millis(), random),
            labels: labels.clone(),
            status: RunStatus::Pending,
            round: Round(1),
            created_at,
            completed_at: None,
            wake_at: None,
            waits: Box::default(),
            is_certain: true,
            records: Vec::new(),
            payloads: BTreeMap::new(),
            told: 0,
        };
        sample.add(Event::RunAccepted(Box::new(Accepted {
            prompt: Some("calculate 1 + 1".into()),
            plan: None,
            input: Json::from_trusted("{}"),
            labels,
            request_hash: None,
            trace_id: None,
            parent_span: None,
            scheduled_at: None,
            claims: Vec::new(),
            worker_group: None,
            tenant: None,
            priority: crane_core::tenant::Priority::Normal,
        })));
        sample
    }

    /// A run without labels.
    pub(super) fn plain(number: u64) -> Self {
        let created_at = Timestamp(1_700_000_000_000_000 + i64::try_from(number).unwrap_or(0));
        Self::new(number, created_at, Labels::new())
    }

    pub(super) fn seq(&self) -> Seq {
        Seq(self.records.len() as u64)
    }

    pub(super) fn status(&self) -> RunStatus {
        self.status
    }

    /// Starts the run.
    pub(super) fn start(&mut self) -> &mut Self {
        self.status = RunStatus::Running;
        self.add(Event::RunStarted)
    }

    /// A step starts and completes with this output.
    pub(super) fn step(&mut self, output: &str) -> &mut Self {
        self.complete(Json::from_trusted(output))
    }

    /// A step starts and completes with an output that is stored apart.
    pub(super) fn step_with(&mut self, payload: &Payload) -> &mut Self {
        self.payloads
            .insert(self.records.len() + 1, payload.clone());
        self.complete(payload.reference())
    }

    fn complete(&mut self, output: Json) -> &mut Self {
        let (step, attempt) = (StepIndex(0), Attempt(1));
        let started = Event::StepStarted {
            input: Json::from_trusted("{\"expression\":\"1 + 1\"}"),
        };
        self.add(started.of(step, attempt));
        let completed = Event::StepCompleted {
            output,
            duration_us: 12,
        };
        self.add(completed.of(step, attempt))
    }

    /// The run waits for a timer.
    pub(super) fn wait(&mut self) -> &mut Self {
        self.status = RunStatus::Waiting;
        self.wake_at = Some(Timestamp(self.created_at.0 + 60_000_000));
        self.add(Event::StepSkipped.of(StepIndex(1), Attempt(0)))
    }

    /// The run begins to wait for somebody, in addition to its other waits.
    pub(super) fn ask(&mut self, kind: WaitKind) -> &mut Self {
        self.status = RunStatus::Waiting;
        let more = OpenWaits {
            kind,
            count: 1,
            since: Timestamp(self.created_at.0 + self.records.len() as i64),
        };
        self.waits = OpenWaits::sum(self.waits.iter().copied().chain([more])).into();
        let asked = Event::StepWaiting {
            kind,
            text: Some("well?".into()),
            until: None,
        };
        self.add(asked.of(StepIndex(1), Attempt(1)))
    }

    /// All of the run's waits end.
    pub(super) fn wake(&mut self) -> &mut Self {
        self.status = RunStatus::Running;
        self.wake_at = None;
        self.waits = Box::default();
        self.add(Event::StepSkipped.of(StepIndex(2), Attempt(0)))
    }

    /// The run ends.
    pub(super) fn end(&mut self, status: RunStatus) -> &mut Self {
        self.status = status;
        self.wake_at = None;
        self.waits = Box::default();
        self.completed_at = Some(Timestamp(self.created_at.0 + 1_000));
        self.add(match status {
            RunStatus::Failed => Event::run_failed(FailureReason::Step, "s: it failed".into()),
            RunStatus::Cancelled => Event::RunCancelled,
            RunStatus::Completed | RunStatus::Pending | RunStatus::Running | RunStatus::Waiting => {
                Event::RunCompleted {
                    result: Json::from_trusted("2.0"),
                }
            }
        })
    }

    /// Reopens the ended run, as a retry does.
    pub(super) fn reopen(&mut self) -> &mut Self {
        self.status = RunStatus::Running;
        self.completed_at = None;
        self.round = self.round.next();
        let round = self.round;
        self.add(Event::RunReopened {
            undo: false,
            round,
            restart: None,
        })
    }

    /// The events that no batch has taken yet, as a batch.
    pub(super) fn next_batch(&mut self, epoch: Epoch) -> Append {
        let append = self.batch(self.told, self.records.len(), epoch);
        self.told = self.records.len();
        append
    }

    /// A batch of the records `from..upto`, counted from 0.
    pub(super) fn batch(&self, from: usize, upto: usize, epoch: Epoch) -> Append {
        Append {
            fence: Fence {
                shard: self.run.shard(),
                epoch,
            },
            run: self.run,
            expected: Seq(from as u64),
            summary: Summary {
                seq: Seq(upto as u64),
                ..self.summary()
            },
            labels: (from == 0 && !self.labels.is_empty()).then(|| Arc::new(self.labels.clone())),
            payloads: self
                .payloads
                .range(from..upto)
                .map(|(_, payload)| payload.clone())
                .collect(),
            events: codec::encode(&self.records[from..upto]),
        }
    }

    /// What a store should return after the batches so far.
    pub(super) fn image(&self) -> RunImage {
        RunImage {
            run: self.run,
            summary: self.summary(),
            events: self.events(),
        }
    }

    pub(super) fn events(&self) -> Encoded {
        codec::encode(&self.records[..self.told])
    }

    pub(super) fn summary(&self) -> Summary {
        Summary {
            seq: Seq(self.told as u64),
            status: self.status,
            round: self.round,
            created_at: self.created_at,
            completed_at: self.completed_at,
            wake_at: self.wake_at,
            waits: self.waits.clone(),
            is_certain: self.is_certain,
            usage: Default::default(),
            code_version: None,
        }
    }

    fn add(&mut self, fact: impl Into<Fact>) -> &mut Self {
        let seq = self.seq().next();
        let at = Timestamp(self.created_at.0 + i64::try_from(seq.0).unwrap_or(0));
        self.records.push(fact.into().record(seq, at));
        self
    }
}
