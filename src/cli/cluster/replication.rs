//! Formats the part of `crane cluster status` about the replicated store, including the instructions for recovering
//! from a lost majority.

use crane_api_types::{Cluster, Replica, Replication};

use super::is_down;
use crate::cli::place::quoted_word;
use crate::output::{COLORS, Table};

/// Leader, members and warnings. `option` is what another command needs to use the same server.
pub(super) fn describe(cluster: &Cluster, replication: &Replication, option: &str) -> String {
    let mut table = Table::new(["COPY", "ROLE", "LAG", "ADDRESS", "REMARKS"]);
    for member in &replication.members {
        table.row([
            member.node.clone(),
            member.role.clone(),
            member.lag.map_or("-".to_owned(), |lag| lag.to_string()),
            member.address.clone(),
            remark(member),
        ]);
    }
    let mut text = format!(
        "replication: leader {}, term {}, entry {}\n\n{}",
        replication.leader.as_deref().unwrap_or("none"),
        replication.term,
        replication.applied,
        table.render()
    );
    if let Some(warning) = &replication.warning {
        text.push_str(&format!("\n\n{} {warning}", COLORS.warn("warning:")));
    }
    if replication.leader.is_none() {
        text.push_str(&format!("\n\n{}", way_out(cluster, option)));
    }
    text
}

fn remark(member: &Replica) -> String {
    match member.reachable {
        Some(false) => COLORS.bad("not reachable"),
        Some(true) | None => "-".to_owned(),
    }
}

fn way_out(cluster: &Cluster, option: &str) -> String {
    // The node that this command talks to forwards the drain requests, so it must stop last.
    let others = cluster.members.iter().filter(|one| !is_down(one));
    let others = others
        .map(|one| &one.node)
        .filter(|node| **node != cluster.node);
    let stop = |node| format!("       crane node drain {}{option}", quoted_word(node));
    let stops: Vec<String> = others.chain([&cluster.node]).map(stop).collect();
    let stops = stops.join("\n");
    format!(
        "\
An election takes a few seconds. If this lasts longer, start the missing nodes
with their data directories, or repair the network. The cluster then continues,
and nothing is lost.

Only if a majority of the voters is lost for good, disks included:

  1. Stop all surviving nodes. If a service manager would restart them, stop
     them there. Otherwise:
{stops}
  2. On each survivor, print how much of the log it has. This changes nothing.
     Add the --config or --data option that its `crane serve` has, if any:
       crane store recover
  3. On the survivor with the highest term, and among those the highest index,
     and on no other, run with the same options:
       crane store recover --accept-loss
  4. Start that node as usual. Then start the other nodes, or their
     replacements, with empty data directories. Step 3 prints the details.

Recovery loses all that this survivor had not received, even acknowledged runs.
Steps whose results are lost run again, so their effects may repeat."
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn text(leader: Option<&str>) -> String {
        let member = |node: &str, state: &str| {
            json!({
                "node": node, "this": false, "state": state, "phase": "up", "generation": 7,
                "shards": 0, "connected": true, "store_ok": true, "gateway": "", "gossip": "",
                "open_breakers": [], "api": "", "zone": "", "version": "",
                "load": { "runs": 0, "queued": 0, "cpu": 0 },
            })
        };
        let cluster = json!({
            "id": "blue", "mode": "shared", "about": "", "node": "a", "shards": [], "unowned": 0,
            "members": [member("a", "alive"), member("b", "alive"), member("c", "down")],
            "replication": {
                "id": "x", "leader": leader, "term": 2, "applied": 9, "log_entries": 9,
                "members": [{ "node": "c", "address": "h:1", "role": "follower", "voter": true,
                    "lag": 4, "reachable": false }],
            },
        });
        let cluster: Cluster = serde_json::from_value(cluster).unwrap();
        describe(
            &cluster,
            cluster.replication.as_ref().unwrap(),
            " --server U",
        )
    }

    #[test]
    fn prints_the_way_out_only_without_a_leader() {
        let healthy = text(Some("a"));
        assert!(healthy.starts_with("replication: leader a, term 2, entry 9"));
        assert!(healthy.contains("not reachable") && !healthy.contains("recover"));
        let lost = text(None);
        let lines = lost.lines().map(str::trim);
        let commands: Vec<&str> = lines.filter(|line| line.starts_with("crane ")).collect();
        let expected = [
            "crane node drain b --server U",
            "crane node drain a --server U",
            "crane store recover",
            "crane store recover --accept-loss",
        ];
        assert_eq!(commands, expected);
    }
}
