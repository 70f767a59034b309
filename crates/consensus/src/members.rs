//! The ids of clusters and members, the list of members, and the rules for changing it.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU64;

use raft::eraftpb::{ConfChange, ConfChangeType, ConfState};

use crate::{Refusal, limits};

/// The id of a cluster: a random number, replaced by the recovery of a lost majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u128);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The id of a member: a random number that is drawn when its log is created.
///
/// Never derive it from a name or an address. A member promises to remember its votes and entries,
/// and an empty disk under an old id breaks that promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(NonZeroU64);

impl MemberId {
    /// The id with this number; zero is invalid.
    pub fn new(number: u64) -> Option<Self> {
        NonZeroU64::new(number).map(Self)
    }

    /// The number of the id.
    pub fn get(self) -> u64 {
        self.0.get()
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The cluster and the member that a log belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The member.
    pub member: MemberId,
}

/// What a cluster knows about one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Where the transport reaches the member.
    pub address: String,
    /// Whether the member counts for a majority. The others are learners, which only copy the log.
    pub is_voter: bool,
}

/// One change of the members. A cluster makes one at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a learner with its address.
    AddLearner(MemberId, String),
    /// Makes a learner a voter.
    Promote(MemberId),
    /// Removes a voter or a learner. A voter that still works should run until the others have
    /// applied the change, since they may need its vote until then.
    Remove(MemberId),
}

impl MemberChange {
    /// Converts this change to the type that raft-rs uses.
    pub(crate) fn to_raft(&self) -> ConfChange {
        let (change_type, id) = match self {
            Self::AddLearner(id, _) => (ConfChangeType::AddLearnerNode, id),
            Self::Promote(id) => (ConfChangeType::AddNode, id),
            Self::Remove(id) => (ConfChangeType::RemoveNode, id),
        };
        ConfChange {
            change_type,
            node_id: id.get(),
            ..ConfChange::default()
        }
    }
}

/// The members of a cluster. The list is empty on a new member until it has its first snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members(BTreeMap<MemberId, Member>);

impl Members {
    /// The first voters of a cluster, each with its address.
    pub fn of_voters(
        voters: impl IntoIterator<Item = (MemberId, String)>,
    ) -> Result<Self, Refusal> {
        let mut members = Self::default();
        for (id, address) in voters {
            members.add(id, address, true)?;
        }
        Ok(members)
    }

    /// The member with this id.
    pub fn get(&self, id: MemberId) -> Option<&Member> {
        self.0.get(&id)
    }

    /// All members, sorted by id.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (MemberId, &Member)> {
        self.0.iter().map(|(id, member)| (*id, member))
    }

    /// The ids of the voters, sorted.
    pub fn voters(&self) -> impl Iterator<Item = MemberId> {
        self.ids(true)
    }

    /// Whether `id` is a voter.
    pub fn is_voter(&self, id: MemberId) -> bool {
        self.get(id).is_some_and(|member| member.is_voter)
    }

    fn ids(&self, is_voter: bool) -> impl Iterator<Item = MemberId> {
        let members = self.iter();
        members.filter_map(move |(id, member)| (member.is_voter == is_voter).then_some(id))
    }

    /// Adds a member, unless it exists or passes a limit.
    pub(crate) fn add(
        &mut self,
        id: MemberId,
        address: String,
        is_voter: bool,
    ) -> Result<(), Refusal> {
        let problem = if self.0.contains_key(&id) {
            "it is already a member"
        } else if self.0.len() >= limits::MEMBERS {
            "the cluster has too many members"
        } else if address.len() > limits::ADDRESS_BYTES {
            "its address is too long"
        } else {
            self.0.insert(id, Member { address, is_voter });
            return Ok(());
        };
        Err(Refusal::Member(id, problem))
    }

    /// Makes a change, or nothing if it is impossible.
    pub(crate) fn apply(&mut self, change: &MemberChange) -> Result<(), Refusal> {
        match *change {
            MemberChange::AddLearner(id, ref address) => self.add(id, address.clone(), false),
            MemberChange::Promote(id) => match self.0.get_mut(&id) {
                Some(member) if !member.is_voter => {
                    member.is_voter = true;
                    Ok(())
                }
                _ => Err(Refusal::Member(id, "it is not a learner")),
            },
            MemberChange::Remove(id) if self.voters().eq([id]) => {
                Err(Refusal::Member(id, "it is the last voter"))
            }
            MemberChange::Remove(id) => match self.0.remove(&id) {
                Some(_) => Ok(()),
                None => Err(Refusal::Member(id, "it is not a member")),
            },
        }
    }

    /// Converts the list of members to the type that raft-rs uses.
    pub(crate) fn to_raft(&self) -> ConfState {
        ConfState {
            voters: self.ids(true).map(MemberId::get).collect(),
            learners: self.ids(false).map(MemberId::get).collect(),
            ..ConfState::default()
        }
    }
}
