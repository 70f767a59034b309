//! Prints how to connect a worker when steps of this process wait for one.

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use crate::cli::place::quoted_word;
use crate::cli::target::Connection;
use crate::output;

/// How often the tools are polled. Watching events would not do, since a resumed step began to wait long ago.
pub(super) const LOOK: Duration = Duration::from_millis(500);

/// Prints once for each tool, and never returns. `url` is where the node on the directory `data` listens.
pub(super) async fn report(connection: &Connection<'_>, url: &str, data: &Path) {
    let option = &connection.option;
    let mut looks: HashMap<String, u64> = HashMap::new();
    loop {
        tokio::time::sleep(LOOK).await;
        for tool in connection.client.tools().await.unwrap_or_default() {
            if tool.workers != Some(0) || tool.waiting == 0 {
                continue;
            }
            let name = tool.name;
            let count = looks.entry(name.clone()).or_default();
            *count += 1;
            // Not at the first look: a worker may be restarting.
            if *count == 2 && tool.workflow.is_some() {
                output::note(&format!(
                    "no worker serves the workflow {name}\n\
                     press Ctrl-C, and then: crane run --resume{option} --work \"COMMAND\"\n\
                     COMMAND starts the program that defines it, such as \"python app.py\" or \"node app.ts\""
                ));
            } else if *count == 2 {
                output::note(&format!(
                    "no worker serves {name}; listening on {url}, with the token in {}\n\
                     the tool was declared earlier; if you have renamed it, change the plan\n\
                     to start one: crane work --tool {}{option} -- COMMAND\n\
                     or press Ctrl-C, and then: crane run --resume{option} --work \"COMMAND\"",
                    data.join("node.json").display(),
                    quoted_word(&name)
                ));
            }
        }
    }
}
