//! Runs a sentence embedding model in process.
//!
//! A model is a directory in the layout of the sentence-transformers library. Any encoder works as an ONNX file, and
//! BERT encoders also work as safetensors.

mod bert;
mod onnx;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rten::{ModelOptions, NodeId, RunOptions, ThreadPool, ValueOrView};
use rten_tensor::Tensor;
use rten_tensor::prelude::*;
use serde_json::Value;
use tokenizers::{Tokenizer, TruncationParams};

use crate::vector;

/// The file that defines the tokenizer. Every model needs it.
pub const TOKENIZER_FILE: &str = "tokenizer.json";
/// The files that describe a model. A model may lack any of them.
pub const CONFIG_FILES: [&str; 3] = [ARCHITECTURE_FILE, LENGTH_FILE, POOLING_FILE];
/// The files that can hold a model's weights, in order of preference. A model needs one.
pub const WEIGHT_FILES: [&str; 4] = [
    "onnx/model.onnx",
    "model.onnx",
    "onnx/model_quantized.onnx",
    SAFETENSORS_FILE,
];

const ARCHITECTURE_FILE: &str = "config.json";
const LENGTH_FILE: &str = "sentence_bert_config.json";
const POOLING_FILE: &str = "1_Pooling/config.json";
const SAFETENSORS_FILE: &str = "model.safetensors";

/// The number of tokens after which a text is truncated, unless the model's own limit is lower.
const TOKENS_MAX: u64 = 256;

type Cause = Box<dyn Error + Send + Sync>;

thread_local! {
    /// rten's default pool takes every core. This one has a single thread, which inherits the caller's priority.
    static POOL: Arc<ThreadPool> = Arc::new(ThreadPool::with_num_threads(1));
}

/// An error from loading or running a model.
#[derive(Debug, thiserror::Error)]
pub enum ModelError {
    /// A file is missing, damaged or unsupported.
    #[error("cannot load {}: {}", .0.display(), .1)]
    Load(PathBuf, Cause),
    /// The model rejected its input or returned an unexpected output.
    #[error("cannot run the model: {0}")]
    Run(Cause),
}

/// A sentence embedding model and its tokenizer.
pub struct Model {
    graph: rten::Model,
    tokenizer: Tokenizer,
    /// Whether a text's embedding is that of its first token, instead of the mean of all tokens.
    pools_first_token: bool,
    is_latin_only: bool,
}

impl Model {
    /// Loads the model in `directory`. This blocks for up to several seconds.
    ///
    /// # Errors
    /// Returns an error that names the file that is missing, damaged or unsupported.
    pub fn load(directory: &Path) -> Result<Self, ModelError> {
        let failed = |file: &str, cause: Cause| ModelError::Load(directory.join(file), cause);
        let config = |file: &str| read_config(&directory.join(file)).map_err(|cause| failed(file, cause));
        let Some(weights) = WEIGHT_FILES.into_iter().find(|file| directory.join(file).is_file()) else {
            let cause = format!("the directory has none of {}", WEIGHT_FILES.join(", "));
            return Err(ModelError::Load(directory.to_owned(), cause.into()));
        };
        let tokens_max = config(LENGTH_FILE)?["max_seq_length"].as_u64().unwrap_or(TOKENS_MAX);
        let tokenizer = load_tokenizer(
            &directory.join(TOKENIZER_FILE),
            tokens_max.clamp(16, TOKENS_MAX) as usize,
        )
        .map_err(|cause| failed(TOKENIZER_FILE, cause))?;
        let architecture = config(ARCHITECTURE_FILE)?;
        let graph = load_graph(&directory.join(weights), architecture).map_err(|cause| failed(weights, cause))?;
        Ok(Self {
            graph,
            is_latin_only: is_latin_only(&tokenizer),
            tokenizer,
            pools_first_token: config(POOLING_FILE)?["pooling_mode_cls_token"] == true,
        })
    }

    /// Returns the embedding of `text`, with unit length. Only the first 256 tokens count.
    ///
    /// This blocks for milliseconds and uses one core, at the priority of the calling thread.
    ///
    /// # Errors
    /// Returns an error if the model is not a text encoder.
    pub fn embed(&self, text: &str) -> Result<Vec<f32>, ModelError> {
        self.run(text).map_err(ModelError::Run)
    }

    /// Returns whether the model knows the script of `text`. An English model finds all Japanese texts similar.
    pub fn reads(&self, text: &str) -> bool {
        !self.is_latin_only
            || text.matches(is_non_latin_letter).count() * 4 <= text.matches(char::is_alphabetic).count()
    }

    fn run(&self, text: &str) -> Result<Vec<f32>, Cause> {
        let encoding = self.tokenizer.encode_fast(text, true)?;
        let ids: Vec<i32> = encoding.get_ids().iter().map(|id| *id as i32).collect();
        let count = ids.len();
        let mut inputs: Vec<(NodeId, ValueOrView<'_>)> = Vec::new();
        for (name, values) in [
            ("input_ids", ids),
            ("attention_mask", vec![1; count]),
            ("token_type_ids", vec![0; count]),
            ("position_ids", (0..count as i32).collect()),
        ] {
            if let Some(node) = self
                .graph
                .find_node(name)
                .filter(|node| self.graph.input_ids().contains(node))
            {
                inputs.push((node, Tensor::<i32>::from_data(&[1, count], values).into()));
            }
        }
        let first_output = self.graph.output_ids().first().copied();
        let output = self.graph.find_node("sentence_embedding").or(first_output);
        let output = output.ok_or("the graph has no output")?;
        let mut options = RunOptions::default();
        options.thread_pool = Some(POOL.with(Arc::clone));
        let [states] = self
            .graph
            .run_n(inputs, [output], Some(options))
            .map_err(|error| error.to_string())?;

        // The shape is [1, tokens, dimensions], or [1, dimensions] if the graph does its own pooling.
        let states = Tensor::<f32>::try_from(states).map_err(|error| error.to_string())?;
        let dimensions = states.shape().last().copied().filter(|size| *size > 0);
        let mut sum = vec![0.0; dimensions.ok_or("the output is empty")?];
        let pooled = if self.pools_first_token { 1 } else { count };
        for token in states.to_vec().chunks_exact(sum.len()).take(pooled) {
            vector::add_scaled(&mut sum, token, 1.0);
        }
        Ok(vector::normalized(sum))
    }
}

fn is_non_latin_letter(character: char) -> bool {
    character > '\u{24f}' && character.is_alphabetic()
}

/// Returns whether the vocabulary is as small as that of one language, and over 90% Latin. The size matters because
/// a byte-level vocabulary spells every script with Latin letters.
fn is_latin_only(tokenizer: &Tokenizer) -> bool {
    let size = tokenizer.get_vocab_size(false);
    size < 60_000
        && tokenizer
            .get_vocab(false)
            .keys()
            .filter(|token| token.contains(is_non_latin_letter))
            .count()
            * 10
            < size
}

/// Reads a JSON file, or returns `null` if it does not exist.
fn read_config(path: &Path) -> Result<Value, Cause> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Value::Null),
        bytes => Ok(serde_json::from_slice(&bytes?)?),
    }
}

fn load_tokenizer(path: &Path, max_length: usize) -> Result<Tokenizer, Cause> {
    let mut tokenizer = Tokenizer::from_file(path)?;
    // Published tokenizers often pad every text to 128 tokens.
    tokenizer.with_padding(None);
    tokenizer.with_truncation(Some(TruncationParams {
        max_length,
        ..TruncationParams::default()
    }))?;
    Ok(tokenizer)
}

fn load_graph(path: &Path, architecture: Value) -> Result<rten::Model, Cause> {
    let mut options = ModelOptions::with_all_ops();
    options.prepack_weights(true);
    let loaded = if path.ends_with(SAFETENSORS_FILE) {
        let (graph, weights) = bert::convert(architecture, fs::read(path)?)?;
        options.external_data(onnx::WEIGHTS_LOCATION, weights).load(graph)
    } else {
        options.load_file(path)
    };
    loaded.map_err(|error| error.to_string().into())
}
