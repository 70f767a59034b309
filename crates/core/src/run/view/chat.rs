//! A turn of a thread as the page of a chat sees it.

mod message;

pub use message::{Answer, Call, CallState, Message, Part, Status, Text, UserMessage};
