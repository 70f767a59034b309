//! `crane plans run`: `crane run` with the name of a stored plan in place of a file.

use clap::Args;

use super::super::failure::Failure;
use super::super::remote::Found;
use super::super::session;
use super::StartOptions;

#[derive(Debug, Args)]
pub(in crate::cli) struct RunStored {
    /// The stored plan
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    options: StartOptions,
}

impl RunStored {
    /// Executes the command.
    pub(in crate::cli) async fn run(self) -> Result<u8, Failure> {
        let found = self.options.find()?;
        if let Found::Data(data) = &found {
            session::require_existing(data)?;
        }
        let mut order = self.options.order(&found)?;
        order.plan_name = Some(self.name);
        self.options.start(order, &found).await
    }
}
