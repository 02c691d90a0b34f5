//! `kaiwa model`: downloads embedding models ahead of time.

use std::path::PathBuf;

use clap::Subcommand;
use knowledge::embeddings::hub::Hub;
use nlu::model::Model;

use super::{CliError, print_line};

#[derive(Debug, Subcommand)]
pub(super) enum ModelCommand {
    /// Download an embedding model from Hugging Face, check that it runs, and print its directory.
    ///
    /// A node downloads its model when it starts. Use this command for container images and for nodes without
    /// internet access. Set `HF_ENDPOINT` to use a mirror, and `HF_TOKEN` for a private model.
    Download {
        /// Name of the model, such as `sentence-transformers/all-MiniLM-L6-v2`
        name: String,
        /// Directory for downloaded models, like the setting `embeddings.download_dir`
        #[arg(long, value_name = "DIR", default_value = "./models")]
        dir: PathBuf,
    },
}

pub(super) async fn run(ModelCommand::Download { name, dir }: ModelCommand) -> Result<(), CliError> {
    let directory = Hub::from_environment().download(&name, &dir, &|_| ()).await?;
    let checked = Model::load(&directory).and_then(|model| model.embed("Hello"));
    checked.map_err(anyhow::Error::from)?;
    print_line(&directory.display().to_string());
    Ok(())
}
