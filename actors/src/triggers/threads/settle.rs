//! *Settles* a thread's run that has ended: one write removes its entry (its *place*) from the thread's queue (the
//! *line*), saves its turn, and updates the thread's state. A message that no completed turn has handled stays *open*,
//! and is given to the next turn as interrupted.
//!
//! All this follows from the run's durable events alone, so any node can do it, with the same result.

use std::collections::BTreeSet;

use crane_core::concurrency::thread::Handover;
use crane_core::event::CallKind;
use crane_core::run::view::without_credentials;
use crane_core::{Json, Round, Run, RunId, RunStatus, StepIndex, StepStatus, ToolName, limits};
use crane_store::Error;

use super::earlier::{self, EarlierTurn};
use super::line::Line;
use super::rows::{Finished, Numbered, Open, Place, Turn, Unknown, Work, row, spare_key};
use crate::support::error::ReadError;

/// The data of an ended run that settling needs. Its values may be payload references.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) round: Round,
    pub(super) turn: Turn,
    state: Option<Json>,
    /// What the run did, if its message was handled by no completed turn.
    work: Option<Work>,
    /// Whether agents have continued the thread's conversation in a run that did not complete.
    has_agents: bool,
    /// Set if later turns have to know its calls.
    earlier_turn: Option<EarlierTurn>,
    was_due: bool,
    was_admitted: bool,
    /// The waiting messages that the turn took over, and whose runs end with it. If the turn completed, this has only
    /// the messages that were delivered to it, and the others are released.
    taken: Vec<RunId>,
    /// The messages that the turn handled, if it completed.
    reached: BTreeSet<RunId>,
    /// The state and interrupted messages that the turn got, if it replaces another turn.
    inherited: Option<Box<Handover>>,
}

impl Ended {
    pub(super) fn of(run: &Run) -> Self {
        let mut turn = Turn::of(run);
        if run.is_cleaning_up() {
            // The run had completed, and is open again only to repeat its clean-ups.
            turn.status = RunStatus::Completed;
            turn.result = run.step(StepIndex(0)).and_then(|it| it.output.clone());
        } else if !turn.status.is_ended() {
            // The run is open again only to repeat its undos, so its turn counts as failed.
            turn.status = RunStatus::Failed;
        }
        let is_completed = turn.status == RunStatus::Completed;
        let (mut taken, mut reached) = (run.taken_messages(), BTreeSet::new());
        if is_completed {
            reached.extend(run.delivered_messages());
            taken.retain(|message| reached.contains(message));
            reached.extend(run.seen_messages().iter().chain([&run.id]));
        }
        let inherited = run.handover().filter(|_| turn.replaces.is_some());
        Self {
            round: run.round,
            inherited: inherited.cloned().map(Box::new),
            turn,
            state: run.new_state().cloned(),
            work: (!is_completed && !run.replaces_state()).then(|| work_of(run)),
            has_agents: !is_completed && run.has_thread_agents(),
            earlier_turn: EarlierTurn::of(run, is_completed),
            was_due: !run.was_never_due(),
            was_admitted: run.was_admitted(),
            taken,
            reached,
        }
    }
}

/// The calls of a run that have completed, and those whose outcome is unknown.
fn work_of(run: &Run) -> Work {
    let mut room = limits::INTERRUPTED_WORK_BYTES;
    let mut fitting = |value: &Option<Json>| {
        let fits = |value: &Json| value.size() <= room.min(limits::INTERRUPTED_VALUE_BYTES);
        let value = value.clone().filter(fits)?;
        room -= value.size();
        Some(value)
    };
    let call = |step: StepIndex| {
        let name = called(run, step)?.clone();
        Some((step, run.address(step)?.to_string(), name, run.step(step)?))
    };
    let mut work = Work::default();
    let children = run
        .steps_with_unsettled_child()
        .filter(|step| !run.is_outcome_unknown(*step));
    let unknown = run.unknown_calls().chain(children).filter_map(call);
    for (_, step, name, state) in unknown.take(limits::INTERRUPTED_STEPS) {
        let input = fitting(&state.input);
        work.unknown.push(Unknown { step, name, input });
    }
    let finished = (0..run.steps.len())
        .filter(|position| run.steps[*position].status == StepStatus::Completed)
        .map(StepIndex::from_position)
        .filter(|step| run.graph().undone_by(*step).is_none());
    for (index, step, name, state) in finished.filter_map(call).take(limits::INTERRUPTED_STEPS) {
        work.steps.push(Finished {
            step,
            name,
            input: fitting(&state.input),
            output: fitting(&state.output),
            undone: run.is_undone(index),
        });
    }
    work
}

/// What a step calls, if that may have an effect. Waits have none, nor have the requests of agents to their models.
fn called(run: &Run, step: StepIndex) -> Option<&ToolName> {
    if let Some(call) = run.recorded_call(step) {
        let is_idle = matches!(
            call.kind,
            CallKind::Wait | CallKind::Model | CallKind::Invalid
        );
        return (!is_idle).then_some(&call.target);
    }
    let is_added = run.added_by(step).is_some() && !run.executor(step).is_body_of_parent();
    let definition = run.definition(step).filter(|_| is_added)?;
    let is_call = definition.is_call() && !definition.is_model_call();
    run.tool(step).filter(|_| is_call)
}

impl Line<'_> {
    /// Frees the place of a run that has ended.
    pub(super) async fn settle(&mut self, place: &Place, ended: &Ended) -> Result<(), ReadError> {
        self.make_room().await?;
        if place.is_taken {
            self.remove(place);
            return Ok(());
        }
        if !ended.was_due {
            // A later run may have given it a number, just before it was cancelled.
            self.give_up(place).await?;
            return Ok(self.put(self.gone_key(place.run), &())?);
        }
        let state = match &ended.state {
            Some(state) => Some(Box::pin(self.load_new_state(state)).await?),
            None => None,
        };
        let turn = self.whole_turn(ended.turn.clone()).await?;
        let agents = match ended.has_agents {
            true => Box::pin(self.cut_off_agents(place.run)).await?,
            false => None,
        };
        // These may need writes of their own. The holder stays until the last, so nothing is admitted in between.
        if place.round > Round(1) {
            Box::pin(self.follow_retry(&turn, ended)).await?;
        }
        for run in &ended.taken {
            self.settle_taken(*run, &turn, ended.reached.contains(run))
                .await?;
            self.make_room().await?;
        }
        self.close_reached(&ended.reached).await?;
        if let Some(number) = place.number {
            self.note_sent(number, &turn).await?;
            if let Some(got) = ended.inherited.as_ref().filter(|_| place.round == Round(1)) {
                Box::pin(self.replace(number, &turn, got)).await?;
            }
        }

        self.remove(place);
        let number = place.number.unwrap_or_else(|| self.next_number());
        let head = &mut self.head;
        head.admitted = head.admitted.max(number * u64::from(ended.was_admitted));
        head.updated_at = head.updated_at.max(turn.completed_at.unwrap_or_default());
        let head = &mut self.head;
        earlier::remember(
            &mut head.earlier_turns,
            place.run,
            ended.earlier_turn,
            head.updated_at,
        );
        if state.is_some() {
            self.head.has_state = true;
            self.set(self.key("state"), state).await?;
        }
        if let Some(work) = ended.work.clone() {
            self.keep_open(number, &turn, Work { agents, ..work })
                .await?;
        }
        Ok(self.keep_turn(number, turn, place.round).await?)
    }

    /// The conversations of an interrupted run's agents. They are left out if a value is lost, so that the thread can
    /// continue.
    async fn cut_off_agents(&self, run: RunId) -> Result<Option<Json>, ReadError> {
        let Some(mut run) = self.load(run).await? else {
            return Ok(None);
        };
        loop {
            let missing = match run.cut_off_agents() {
                Ok(agents) => return Ok(agents),
                Err(missing) => missing,
            };
            match self.services.payloads.load(&missing).await {
                Err(error) if error.is_damage() => {
                    tracing::error!(%error, "the conversation of a thread's turn cannot be read");
                    return Ok(None);
                }
                loaded => run.lend(loaded?),
            }
        }
    }

    /// Settles a message that the turn `by` took, with that turn's outcome. The message's own node then ends its run in
    /// the same way.
    async fn settle_taken(
        &mut self,
        run: RunId,
        by: &Turn,
        has_reached: bool,
    ) -> Result<(), ReadError> {
        let place = self.place_of(run).await?.filter(|place| !place.is_taken);
        let Some((mut place, number)) = place.and_then(|it| it.number.map(|number| (it, number)))
        else {
            return Ok(());
        };
        let Some(own) = self.load(run).await?.map(|run| Turn::of(&run)) else {
            return Ok(());
        };
        let turn = self.whole_turn(own).await?.taken_by(by);
        self.note_sent(number, &turn).await?;
        if !has_reached {
            self.keep_open(number, &turn, Work::default()).await?;
        }
        self.keep_turn(number, turn, place.round).await?;
        self.remove(&place);
        place.is_taken = true;
        self.told.push(run);
        Ok(self.put(spare_key(run), &place)?)
    }

    /// Gives a retried turn's new outcome to the messages that it took in earlier rounds. Their runs keep the first
    /// outcome.
    async fn follow_retry(&mut self, by: &Turn, ended: &Ended) -> Result<(), Error> {
        for (number, open) in self.open(usize::MAX).await? {
            if open.joined == Some(by.run)
                && (by.status != RunStatus::Completed || ended.reached.contains(&open.run))
                && let Some(kept) = self.turn(number).await?
            {
                self.keep_turn(number, kept.taken_by(by), ended.round)
                    .await?;
                self.make_room().await?;
            }
        }
        Ok(())
    }

    /// The first messages that no completed turn has handled.
    pub(super) async fn open(&self, limit: usize) -> Result<Vec<(u64, Open)>, Error> {
        match self.head.open {
            0 => Ok(Vec::new()),
            _ => (self.numbered(Numbered::Open, self.head.cleared, limit)).await,
        }
    }

    /// A turn that is kept, with its values.
    pub(super) async fn turn(&self, number: u64) -> Result<Option<Turn>, Error> {
        match self.get(&Numbered::Turn.key(self.id, number)).await? {
            Some(turn) => self.with_values(number, turn).await.map(Some),
            None => Ok(None),
        }
    }

    /// Loads a turn's input and result if they are stored in rows of their own.
    pub(super) async fn with_values(&self, number: u64, mut turn: Turn) -> Result<Turn, Error> {
        if std::mem::take(&mut turn.is_apart) {
            turn.input = self.text(&Numbered::Input.key(self.id, number)).await?;
            turn.result = self.text(&Numbered::Result.key(self.id, number)).await?;
        }
        Ok(turn)
    }

    /// Replaces the payload references in a turn by their values.
    pub(super) async fn whole_turn(&self, mut turn: Turn) -> Result<Turn, ReadError> {
        self.make_whole(&mut turn.input).await?;
        self.make_whole(&mut turn.result).await?;
        Ok(turn)
    }

    /// Deletes all rows of a number. Call it only where the line is consistent.
    pub(super) async fn delete_turn(&mut self, number: u64) -> Result<(), Error> {
        self.forget_sent(number).await?;
        self.close(number).await?;
        for kind in [Numbered::Turn, Numbered::Input, Numbered::Result] {
            self.set(kind.key(self.id, number), None).await?;
        }
        Ok(())
    }

    async fn keep_turn(&mut self, number: u64, mut turn: Turn, round: Round) -> Result<(), Error> {
        turn.is_apart = turn.size() > limits::TURN_ROW_BYTES;
        let is_apart = turn.is_apart;
        // An earlier round may have left such rows.
        if is_apart || round > Round(1) {
            let (input, result) = (Numbered::Input, Numbered::Result);
            for (kind, value) in [(input, &mut turn.input), (result, &mut turn.result)] {
                let value = value.take_if(|_| is_apart);
                self.set(kind.key(self.id, number), value).await?;
            }
        }
        let key = Numbered::Turn.key(self.id, number);
        self.set(key, Some(row(&turn)?)).await
    }

    /// Records that no completed turn has handled this turn's message, together with the work that its run did.
    pub(super) async fn keep_open(
        &mut self,
        number: u64,
        of: &Turn,
        mut work: Work,
    ) -> Result<(), ReadError> {
        for step in &mut work.steps {
            self.make_whole(&mut step.output).await?;
        }
        let inputs = work.steps.iter_mut().map(|step| &mut step.input);
        let mut inputs = Vec::from_iter(inputs);
        inputs.extend(work.unknown.iter_mut().map(|call| &mut call.input));
        for input in inputs {
            self.make_whole(input).await?;
            // The next turn records these, and may pass them to a model.
            *input = input
                .as_ref()
                .map(|it| without_credentials(it).into_owned());
        }
        let (key, run, joined) = (Numbered::Open.key(self.id, number), of.run, of.joined);
        self.head.open += usize::from(self.text(&key).await?.is_none());
        self.put(key, &Open { run, joined })?;
        let key = Numbered::Work.key(self.id, number);
        Ok(self.set(key, Some(row(&work)?)).await?)
    }

    /// Notes that these messages have reached a completed turn.
    async fn close_reached(&mut self, reached: &BTreeSet<RunId>) -> Result<(), Error> {
        if reached.is_empty() {
            return Ok(());
        }
        for (number, open) in self.open(usize::MAX).await? {
            if reached.contains(&open.run) {
                self.close(number).await?;
                self.make_room().await?;
            }
        }
        Ok(())
    }

    /// Takes a message out of those that the next turn gets as interrupted.
    pub(super) async fn close(&mut self, number: u64) -> Result<(), Error> {
        let key = Numbered::Open.key(self.id, number);
        if number > self.head.cleared && self.text(&key).await?.is_some() {
            self.head.open = self.head.open.saturating_sub(1);
        }
        self.delete(key);
        self.set(Numbered::Work.key(self.id, number), None).await
    }

    /// Replaces a payload reference by its value. A lost value is left out, so that the thread can continue. The
    /// thread's state is never dropped in this way.
    pub(super) async fn make_whole(&self, value: &mut Option<Json>) -> Result<(), ReadError> {
        if let Some(reference) = value.take_if(|value| value.reference().is_some()) {
            match self.services.payloads.whole(&reference).await {
                Err(error) if error.is_damage() => {
                    tracing::error!(%error, "a value of a thread's turn cannot be read");
                }
                whole => *value = Some(whole?),
            }
        }
        Ok(())
    }
}
