//! Limits of threads and of delayed runs.

/// Limit: bytes of the state of a thread.
pub const THREAD_STATE_BYTES: usize = 16 << 20;
/// A turn that sets a larger state gets a warning.
pub const THREAD_STATE_WARNING_BYTES: usize = 8 << 20;
/// Most pieces of a thread's state, all of which must fit into one write. A state that needs more is written whole.
pub const STATE_PIECES: usize = 256;
/// A new state with at most so many bytes is read at the same time as the one that it replaces.
pub const STATE_AHEAD_BYTES: usize = 1 << 20;
/// Heads of threads that a node remembers.
pub const THREAD_HEADS: usize = 4_096;
/// How long a thread is kept after its last turn, unless its workflow says otherwise.
pub const THREAD_KEEP: std::time::Duration = std::time::Duration::from_secs(30 * 24 * 3600);
/// Limit: names in the `confirm` of a thread.
pub const THREAD_CONFIRMS: usize = 64;
/// Limit: messages of one inbox call. The rest stays in the line.
pub const GATHERED_MESSAGES: usize = 1_000;
/// Limit: bytes of those messages.
pub const GATHERED_BYTES: usize = 16 << 20;
/// How many runs an inbox call asks to join its turn at once.
pub const GATHER_JOINS: usize = 16;
/// The pause before an inbox call repeats a look into the line that has failed.
pub const GATHER_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);
/// How often an inbox call with a limit looks into the line when it hears of no arrival.
pub const GATHER_RECHECK: std::time::Duration = std::time::Duration::from_secs(30);
/// Bytes of the contents of files that a conversation in the state of a thread has inline. Older ones become notes.
pub const THREAD_FILE_BYTES: usize = 4 << 20;
/// Limit: messages in the `interrupted` of one turn. The others are left for the next.
pub const INTERRUPTED_MESSAGES: usize = 1_000;
/// Limit: bytes of that list. It ends with the message that makes it larger.
pub const INTERRUPTED_BYTES: usize = 4 << 20;
/// Most finished steps of one such message, and most unknown outcomes.
pub const INTERRUPTED_STEPS: usize = 500;
/// Larger inputs and outputs of these are left out.
pub const INTERRUPTED_VALUE_BYTES: usize = 16 << 10;
/// So are all that follow so many bytes of them.
pub const INTERRUPTED_WORK_BYTES: usize = 512 << 10;
/// What a refused request counts against the interrupted turns in it; any other failure counts 1. With so many strikes,
/// such a turn loses the messages that no model has accepted.
pub const REFUSAL_STRIKES: u32 = 3;
/// With so many, only the note about its calls is left.
pub const NOTE_ONLY_STRIKES: u32 = 9;
/// An input and a result that are larger together are not in the row of their turn, so that pages of turns are small.
pub const TURN_ROW_BYTES: usize = 16 << 10;
/// A change of a thread that has staged more bytes writes them before it stages another turn.
pub const THREAD_STAGED_BYTES: usize = 256 << 10;
/// Limit: waiting turns that a thread shows, and delayed ones.
///
/// So many rows of threads are read at a time.
pub const THREAD_PAGE: usize = 100;
/// Most threads or turns of a page.
pub const THREAD_PAGE_MAX: usize = 1_000;
/// A page ends with the turn that makes its values larger than this.
pub const THREAD_PAGE_BYTES: usize = 8 << 20;
/// Reads for one page of threads, some of which may have expired.
pub const THREAD_LIST_READS: usize = 16;
/// Threads are listed in the order of so many characters of their keys.
pub const THREAD_SORTED_CHARS: usize = 40;
/// How often the rows of expired threads are deleted.
pub const THREAD_JANITOR: std::time::Duration = std::time::Duration::from_secs(60);
/// How often the janitor looks whether retention has removed the runs of an expired thread.
pub const THREAD_RUNS_CHECK: std::time::Duration = std::time::Duration::from_secs(24 * 3600);
/// Limit: bytes of the id that a page gives a message.
pub const MESSAGE_ID_BYTES: usize = 256;
/// Limit: messages that wait in a thread before it refuses those of pages.
pub const WAITING_MESSAGES: usize = 20;
/// Most runs, with all child runs, that are searched for at-most-once calls. A turn with more is not regenerated.
pub const REGENERATED_RUNS: usize = 256;
/// How long the mark of an erased thread or tenant stays: longer than any chat pass, also by another node's clock.
pub const ERASE_MARK: std::time::Duration = std::time::Duration::from_secs(25 * 3600);
/// Limit: the arguments or the output of a call that a chat shows. A page cannot approve a call with larger arguments.
pub const CHAT_VALUE_BYTES: usize = 256 << 10;
/// Most sources of one answer of a model that a chat shows.
pub const ANSWER_SOURCES: usize = 100;
/// The longest URL or title of such a source.
pub const SOURCE_NAME_BYTES: usize = 2 << 10;
/// A turn records the reasoning and the sources of Crane's own model calls until it has so many bytes of them.
pub const TURN_GROUNDS_BYTES: usize = 2 << 20;
/// Limit: open streams of one chat pass on a node. A page has up to two.
pub const PASS_STREAMS: usize = 64;
/// Limit: open streams of all passes of one thread on a node.
pub const THREAD_STREAMS: usize = 128;
/// Turns of a page of a chat's messages, unless it asks for another number.
pub const CHAT_PAGE: usize = 50;
/// Most turns of such a page, and of a snapshot.
pub const CHAT_PAGE_MAX: usize = 200;
/// Such a page ends with the turn that makes its texts and values larger than this. Clients of AG-UI take 10 MiB an event.
pub const CHAT_PAGE_BYTES: usize = 4 << 20;
/// Reads for the turns of such a page, some of which may be those of other workflows.
pub const CHAT_PAGE_READS: usize = 16;
/// Runs that are loaded at a time for such a page.
pub const CHAT_PAGE_LOADS: usize = 4;
/// Ended turns that a resumed stream sends before the current one.
pub const CHAT_RESUMED_TURNS: usize = 20;
/// How soon the stream of a waiting message looks again if it has found no holder of its line.
pub const CHAT_HOLDER_PAUSE: std::time::Duration = std::time::Duration::from_millis(500);
/// A stream loads its run anew, with references for large values, after so many bytes of events.
pub const CHAT_FOLDED_BYTES: usize = 256 << 10;
/// So many more bytes for each step of the run, so that loading costs no more than the events do.
pub const CHAT_FOLDED_STEP_BYTES: usize = 4 << 10;
/// Bytes of an id that a stream only returns to its client.
pub const CHAT_ECHOED_BYTES: usize = 1 << 10;
/// Messages of a client whose order a stream remembers.
pub const CHAT_ORDERED_IDS: usize = 4_096;
/// The shortest pause between two updates of a page, and how often a node with pages asks the others for changes.
pub const UPDATE_PAUSE: std::time::Duration = std::time::Duration::from_millis(200);
/// How often all pages of a node read their threads while it may miss changes.
pub const UPDATE_SWEEP: std::time::Duration = std::time::Duration::from_secs(5);
/// Pages that read their threads at a time.
pub const UPDATE_READS: usize = 4;
/// The stream of a page ends if such a read takes longer, including its wait.
pub const UPDATE_READ_WAIT: std::time::Duration = std::time::Duration::from_secs(30);
/// Most turns whose calls a thread remembers for later turns. Those without a call in doubt are forgotten first.
pub const EARLIER_TURNS: usize = 32;
/// How long a thread remembers the calls of a turn that was cut off, unless one is in doubt.
pub const CUT_OFF_CALLS_KEEP: std::time::Duration = std::time::Duration::from_secs(24 * 60 * 60);
/// How long a turn relies on having read that a call of an earlier turn is in doubt.
pub const EARLIER_DOUBTS_FRESH: std::time::Duration = std::time::Duration::from_millis(100);
