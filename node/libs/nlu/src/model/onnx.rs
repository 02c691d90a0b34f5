//! Writes ONNX graphs. The messages are the subset of `onnx.proto` that a BERT encoder needs.

use std::ops::Range;

use prost::Message;

/// The name under which a graph refers to the buffer with its weights.
pub(super) const WEIGHTS_LOCATION: &str = "weights.data";

const IR_VERSION: i64 = 9;
/// The first operator set that has `Gelu`.
const OPERATOR_SET: i64 = 20;
// Values of `TensorProto.DataType` and `TensorProto.DataLocation`.
const FLOAT: i32 = 1;
const INT64: i32 = 7;
const EXTERNAL: i32 = 1;

#[derive(Message)]
struct Model {
    #[prost(int64, tag = "1")]
    ir_version: i64,
    #[prost(message, optional, tag = "7")]
    graph: Option<Graph>,
    #[prost(message, repeated, tag = "8")]
    opset_import: Vec<OperatorSet>,
}

#[derive(Message)]
struct OperatorSet {
    #[prost(int64, tag = "2")]
    version: i64,
}

/// A graph under construction. Each method that adds a value returns the value's name.
#[derive(Message)]
pub(super) struct Graph {
    #[prost(message, repeated, tag = "1")]
    nodes: Vec<Node>,
    #[prost(message, repeated, tag = "5")]
    initializers: Vec<Tensor>,
    #[prost(message, repeated, tag = "11")]
    inputs: Vec<ValueInfo>,
    #[prost(message, repeated, tag = "12")]
    outputs: Vec<ValueInfo>,
}

#[derive(Message)]
struct ValueInfo {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Message)]
struct Node {
    #[prost(string, repeated, tag = "1")]
    inputs: Vec<String>,
    #[prost(string, tag = "2")]
    output: String,
    #[prost(string, tag = "4")]
    operator: String,
    #[prost(message, optional, tag = "5")]
    attribute: Option<Attribute>,
}

/// A parameter of an operator.
#[derive(Message)]
pub(super) struct Attribute {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(float, optional, tag = "2")]
    float: Option<f32>,
    #[prost(int64, repeated, packed = "false", tag = "8")]
    integers: Vec<i64>,
    /// A value of `AttributeProto.AttributeType`.
    #[prost(int32, tag = "20")]
    kind: i32,
}

#[derive(Message)]
struct Tensor {
    #[prost(int64, repeated, packed = "false", tag = "1")]
    dims: Vec<i64>,
    #[prost(int32, tag = "2")]
    data_type: i32,
    #[prost(string, tag = "8")]
    name: String,
    #[prost(bytes = "vec", tag = "9")]
    raw_data: Vec<u8>,
    #[prost(message, repeated, tag = "13")]
    external_data: Vec<Entry>,
    #[prost(int32, tag = "14")]
    data_location: i32,
}

#[derive(Message)]
struct Entry {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

impl Attribute {
    pub(super) fn of_float(name: &str, value: f32) -> Self {
        Self {
            name: name.to_owned(),
            float: Some(value),
            integers: Vec::new(),
            kind: 1,
        }
    }

    pub(super) fn of_integers(name: &str, values: &[i64]) -> Self {
        Self {
            name: name.to_owned(),
            float: None,
            integers: values.to_vec(),
            kind: 7,
        }
    }
}

impl Graph {
    pub(super) fn input(&mut self, name: &str) -> String {
        self.inputs.push(ValueInfo { name: name.to_owned() });
        name.to_owned()
    }

    pub(super) fn apply(&mut self, operator: &str, inputs: &[&str], attribute: Option<Attribute>) -> String {
        let output = format!("value{}", self.nodes.len());
        self.nodes.push(Node {
            inputs: inputs.iter().map(|input| (*input).to_owned()).collect(),
            output: output.clone(),
            operator: operator.to_owned(),
            attribute,
        });
        output
    }

    pub(super) fn scalar(&mut self, value: f32) -> String {
        self.constant(Tensor {
            data_type: FLOAT,
            raw_data: value.to_le_bytes().to_vec(),
            ..Tensor::default()
        })
    }

    pub(super) fn integers(&mut self, values: &[i64]) -> String {
        self.constant(Tensor {
            dims: vec![values.len() as i64],
            data_type: INT64,
            raw_data: values.iter().flat_map(|value| value.to_le_bytes()).collect(),
            ..Tensor::default()
        })
    }

    /// Adds a tensor of 32-bit floats that occupies `bytes` of the buffer [`WEIGHTS_LOCATION`].
    pub(super) fn weight(&mut self, shape: &[usize], bytes: Range<usize>) -> String {
        let entry = |key: &str, value: String| Entry {
            key: key.to_owned(),
            value,
        };
        self.constant(Tensor {
            dims: shape.iter().map(|size| *size as i64).collect(),
            data_type: FLOAT,
            external_data: vec![
                entry("location", WEIGHTS_LOCATION.to_owned()),
                entry("offset", bytes.start.to_string()),
                entry("length", bytes.len().to_string()),
            ],
            data_location: EXTERNAL,
            ..Tensor::default()
        })
    }

    fn constant(&mut self, tensor: Tensor) -> String {
        let name = format!("constant{}", self.initializers.len());
        self.initializers.push(Tensor {
            name: name.clone(),
            ..tensor
        });
        name
    }

    /// Returns the contents of an ONNX file that computes `output`.
    pub(super) fn finish(mut self, output: String) -> Vec<u8> {
        self.outputs.push(ValueInfo { name: output });
        let model = Model {
            ir_version: IR_VERSION,
            graph: Some(self),
            opset_import: vec![OperatorSet { version: OPERATOR_SET }],
        };
        model.encode_to_vec()
    }
}
