//! The values of the `target` and `code` labels of the Kubernetes publishing metrics.

use redleader_core::labels;

pub(crate) use redleader_core::api_code::Code;

labels! {
    /// An object or field that is published in Kubernetes.
    pub enum Target {
        /// The label and token annotation of this pod.
        Label = "label",
        /// This pod's condition.
        Condition = "condition",
        /// The Lease mirror.
        Lease = "lease",
        /// Events on this pod.
        Event = "event",
        /// This pod's deletion cost.
        DeletionCost = "deletion-cost",
        /// The label and the conditions of the displaced leader's pod.
        Predecessor = "predecessor",
    }
}
