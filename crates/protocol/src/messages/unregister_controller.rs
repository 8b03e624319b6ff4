//! UnregisterController: remove the registration of a controller that has left the quorum.

use crate::ErrorCode;
use crate::message::message;
use crate::primitives::{DecodeError, Decoder, EncodeError, Encoder, Format, Wire};

const CONTROLLER_ID_NOT_REGISTERED: i16 = 136;

message! {
    /// The controller to unregister.
    pub struct UnregisterControllerRequest
        for UnregisterController, versions 0..=0, flexible 0.. {
        /// Its node id.
        pub controller_id: i32;
    }

    /// Whether the controller was unregistered.
    pub struct UnregisterControllerResponse
        for UnregisterController, versions 0..=0, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Why the controller was not unregistered.
        pub error_code: UnregistrationCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}

/// An error code in which `UnknownControllerId` stands for Kafka's `CONTROLLER_ID_NOT_REGISTERED`.
/// [`ErrorCode`] is released, and cannot get that variant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UnregistrationCode(pub ErrorCode);

impl Wire for UnregistrationCode {
    fn decode(decoder: &mut Decoder<'_>, _: Format) -> Result<Self, DecodeError> {
        Ok(Self(match decoder.read_i16()? {
            CONTROLLER_ID_NOT_REGISTERED => ErrorCode::UnknownControllerId,
            number => number.into(),
        }))
    }

    fn encode(&self, encoder: &mut Encoder, _: Format) -> Result<(), EncodeError> {
        let number = match self.0 {
            ErrorCode::UnknownControllerId => CONTROLLER_ID_NOT_REGISTERED,
            code => code.number(),
        };
        encoder.write_error_code_as(self.0, number);
        Ok(())
    }
}

#[cfg(feature = "test-util")]
impl crate::primitives::Sample for UnregistrationCode {
    fn sample(source: &mut crate::primitives::SampleSource, format: Format) -> Self {
        Self(crate::primitives::Sample::sample(source, format))
    }
}
