//! Assembles the graph of a BERT encoder (Devlin et al., 2019) for weights in the safetensors format.
//!
//! The graph encodes one text without padding, so it needs no attention mask.

use safetensors::tensor::Metadata;
use safetensors::{Dtype, SafeTensors};
use serde::Deserialize;
use serde_json::Value;

use super::Cause;
use super::onnx::{Attribute, Graph};

/// The fields of `config.json` that determine the graph.
#[derive(Deserialize)]
struct Config {
    hidden_size: u32,
    num_attention_heads: u32,
    num_hidden_layers: u32,
    layer_norm_eps: f32,
}

/// Returns an ONNX graph and the buffer with its weights, given `config.json` and the contents of `model.safetensors`.
pub(super) fn convert(config: Value, mut file: Vec<u8>) -> Result<(Vec<u8>, Vec<u8>), Cause> {
    let positions = config["position_embedding_type"].as_str().unwrap_or("absolute");
    if config["model_type"] != "bert" || config["hidden_act"] != "gelu" || positions != "absolute" {
        return Err("config.json does not describe a standard BERT model; use an ONNX export of this model".into());
    }
    let (header_bytes, tensors) = SafeTensors::read_metadata(&file)?;
    // Offsets count from the end of the header, which is not aligned in older files.
    file.drain(..size_of::<u64>() + header_bytes);
    let mut builder = Builder {
        graph: Graph::default(),
        config: serde_json::from_value(config)?,
        tensors,
    };
    let mut states = builder.embeddings()?;
    for layer in 0..builder.config.num_hidden_layers {
        states = builder.layer(&format!("encoder.layer.{layer}"), &states)?;
    }
    Ok((builder.graph.finish(states), file))
}

/// Unless noted, values have the shape `[1, tokens, hidden_size]`.
struct Builder {
    graph: Graph,
    config: Config,
    tensors: Metadata,
}

impl Builder {
    fn embeddings(&mut self) -> Result<String, Cause> {
        let words = self.look_up("word", "input_ids")?;
        let types = self.look_up("token_type", "token_type_ids")?;
        let positions = self.look_up("position", "position_ids")?;
        let sum = self.graph.apply("Add", &[&words, &types], None);
        self.add_and_normalize("embeddings", &sum, &positions)
    }

    fn look_up(&mut self, table: &str, input: &str) -> Result<String, Cause> {
        let table = self.weight(&format!("embeddings.{table}_embeddings.weight"))?;
        let ids = self.graph.input(input);
        Ok(self.graph.apply("Gather", &[&table, &ids], None))
    }

    fn layer(&mut self, name: &str, input: &str) -> Result<String, Cause> {
        let context = self.attention(&format!("{name}.attention.self"), input)?;
        let projected = self.linear(&format!("{name}.attention.output.dense"), &context)?;
        let attended = self.add_and_normalize(&format!("{name}.attention.output"), &projected, input)?;
        let expanded = self.linear(&format!("{name}.intermediate.dense"), &attended)?;
        let activated = self.graph.apply("Gelu", &[&expanded], None);
        let output = self.linear(&format!("{name}.output.dense"), &activated)?;
        self.add_and_normalize(&format!("{name}.output"), &output, &attended)
    }

    fn attention(&mut self, name: &str, input: &str) -> Result<String, Cause> {
        let queries = self.heads(&format!("{name}.query"), input, &[0, 2, 1, 3])?;
        let keys = self.heads(&format!("{name}.key"), input, &[0, 2, 3, 1])?;
        let values = self.heads(&format!("{name}.value"), input, &[0, 2, 1, 3])?;
        let head_size = self.config.hidden_size as f32 / self.config.num_attention_heads as f32;
        let scale = self.graph.scalar(head_size.sqrt().recip());
        let scores = self.graph.apply("MatMul", &[&queries, &keys], None);
        let scores = self.graph.apply("Mul", &[&scores, &scale], None);
        let weights = self.graph.apply("Softmax", &[&scores], None);
        let context = self.graph.apply("MatMul", &[&weights, &values], None);
        let context = self.transpose(&context, &[0, 2, 1, 3]);
        Ok(self.reshape(&context, &[0, 0, -1]))
    }

    /// Projects `input` to `[1, tokens, heads, head size]`, and puts these axes in the given order.
    fn heads(&mut self, name: &str, input: &str, axes: &[i64]) -> Result<String, Cause> {
        let projected = self.linear(name, input)?;
        let shape = [0, 0, i64::from(self.config.num_attention_heads), -1];
        let split = self.reshape(&projected, &shape);
        Ok(self.transpose(&split, axes))
    }

    fn linear(&mut self, name: &str, input: &str) -> Result<String, Cause> {
        let weight = self.weight(&format!("{name}.weight"))?;
        let bias = self.weight(&format!("{name}.bias"))?;
        // PyTorch stores [outputs, inputs]. rten transposes a constant once, when it loads the graph.
        let weight = self.transpose(&weight, &[1, 0]);
        let product = self.graph.apply("MatMul", &[input, &weight], None);
        Ok(self.graph.apply("Add", &[&product, &bias], None))
    }

    fn add_and_normalize(&mut self, name: &str, left: &str, right: &str) -> Result<String, Cause> {
        let scale = self.weight(&format!("{name}.LayerNorm.weight"))?;
        let bias = self.weight(&format!("{name}.LayerNorm.bias"))?;
        let sum = self.graph.apply("Add", &[left, right], None);
        let epsilon = Attribute::of_float("epsilon", self.config.layer_norm_eps);
        Ok(self
            .graph
            .apply("LayerNormalization", &[&sum, &scale, &bias], Some(epsilon)))
    }

    fn transpose(&mut self, input: &str, axes: &[i64]) -> String {
        self.graph
            .apply("Transpose", &[input], Some(Attribute::of_integers("perm", axes)))
    }

    /// In `shape`, 0 keeps the size of an axis and -1 takes the remainder.
    fn reshape(&mut self, input: &str, shape: &[i64]) -> String {
        let shape = self.graph.integers(shape);
        self.graph.apply("Reshape", &[input, &shape], None)
    }

    fn weight(&mut self, name: &str) -> Result<String, Cause> {
        let tensor = self
            .tensors
            .info(name)
            .or_else(|| self.tensors.info(&format!("bert.{name}")));
        let tensor = tensor.ok_or_else(|| format!("the tensor {name} is missing"))?;
        if tensor.dtype != Dtype::F32 {
            return Err(format!("the tensor {name} is {:?}, but only F32 is supported", tensor.dtype).into());
        }
        let (start, end) = tensor.data_offsets;
        Ok(self.graph.weight(&tensor.shape, start..end))
    }
}
