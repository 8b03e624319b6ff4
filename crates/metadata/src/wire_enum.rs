//! Declares an enum that is encoded as the number of its variant, followed by the fields.

macro_rules! wire_enum {
    (
        $(#[$meta:meta])*
        pub enum $name:ident {$(
            $(#[$variant_meta:meta])*
            $variant:ident $({ $( $(#[$field_meta:meta])* $field:ident: $type:ty, )* })?
                = $number:literal,
        )*}
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum $name {$(
            $(#[$variant_meta])*
            $variant $({ $( $(#[$field_meta])* $field: $type, )* })?,
        )*}

        const _: () = {
            use odradek_protocol::{DecodeError, Decoder, EncodeError, Encoder, Format, Wire};

            impl Wire for $name {
                fn decode(decoder: &mut Decoder<'_>, format: Format) -> Result<Self, DecodeError> {
                    match i16::decode(decoder, format)? {
                        $( $number => Ok(Self::$variant $({
                            $( $field: Wire::decode(decoder, format)?, )*
                        })?), )*
                        // Only a later program knows that variant.
                        version => Err(DecodeError::UnsupportedVersion { version }),
                    }
                }

                fn encode(&self, encoder: &mut Encoder, format: Format) -> Result<(), EncodeError> {
                    match self {
                        $( Self::$variant $({ $($field,)* })? => {
                            i16::encode(&$number, encoder, format)?;
                            $($( Wire::encode($field, encoder, format)?; )*)?
                        } )*
                    }
                    Ok(())
                }
            }
        };

        #[cfg(feature = "test-util")]
        impl odradek_protocol::primitives::Sample for $name {
            #[allow(unused_variables, reason = "only fields have a format")]
            fn sample(
                source: &mut odradek_protocol::primitives::SampleSource,
                format: odradek_protocol::Format,
            ) -> Self {
                let mut all = vec![$( Self::$variant $({
                    $( $field: odradek_protocol::primitives::Sample::sample(source, format), )*
                })?, )*];
                all.swap_remove(source.below(all.len() as u64) as usize)
            }
        }
    };
}

pub(crate) use wire_enum;
