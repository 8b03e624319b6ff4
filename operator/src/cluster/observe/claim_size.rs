//! The real size of a volume, and the progress of its growth, from the status of its PVC.

use serde_json::Value;

/// The facts about a volume's size that its storage driver reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Capacity {
    /// The size that the broker can use. It may be above the request, because drivers round up.
    pub size: Option<String>,
    /// The state of a request for more.
    pub resize: Resize,
    /// The driver's last error about that request.
    pub error: Option<String>,
}

/// The state of a request for a larger volume.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Resize {
    /// The driver has not finished, or there is no request.
    #[default]
    Volume,
    /// The volume has grown, and its file system has not. Most drivers do that while the pod runs.
    /// The others need a new pod. The status is the same for both.
    FileSystem,
    /// The driver has refused the size.
    Infeasible,
}

impl Capacity {
    /// Reads the `status` of a PVC.
    pub fn new(status: &Value) -> Self {
        let condition = |type_: &str| {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            conditions.find(|it| it["type"] == type_ && it["status"] == "True")
        };
        let state = status["allocatedResourceStatuses"]["storage"].as_str();
        let state = state.unwrap_or_default();
        // The final states end in `Failed` in older versions of Kubernetes.
        let resize = if state.ends_with("Infeasible") || state.ends_with("Failed") {
            Resize::Infeasible
        } else if state.starts_with("Node") || condition("FileSystemResizePending").is_some() {
            Resize::FileSystem
        } else {
            Resize::Volume
        };
        let error = condition("ControllerResizeError").or_else(|| condition("NodeResizeError"));
        let text = |value: &Value| value.as_str().map(str::to_owned);
        Self {
            size: text(&status["capacity"]["storage"]),
            resize,
            error: error.and_then(|condition| text(&condition["message"])),
        }
    }

    /// Whether the driver has refused the request, or its last attempt has failed.
    pub fn has_failed(&self) -> bool {
        self.resize == Resize::Infeasible || self.error.is_some()
    }
}
