//! The `named!` macro, which serializes an enum without fields as a name in JSON, and as a number on disk.

/// Implements serde for an enum that has `ALL` and `as_str`: JSON has the name, stored bytes have the
/// place in `ALL`, so that a new variant goes to the end. With `or VALUE`, a name that only a newer
/// version of Crane knows is read as `VALUE`; an unknown number never is.
macro_rules! named {
    ($name:ident $(, or $other:expr)?) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.serialize_str(self.as_str())
                } else {
                    serializer.serialize_u8(*self as u8)
                }
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                use serde::de::Error;
                if !deserializer.is_human_readable() {
                    let number = u8::deserialize(deserializer)?;
                    return Self::ALL.get(usize::from(number)).copied().ok_or_else(|| {
                        D::Error::custom(format_args!(
                            concat!("unknown ", stringify!($name), " {}"),
                            number
                        ))
                    });
                }
                let name = <std::borrow::Cow<'_, str>>::deserialize(deserializer)?;
                let known = Self::ALL.into_iter().find(|value| value.as_str() == name);
                $(let known = known.or(Some($other));)?
                known.ok_or_else(|| {
                    D::Error::custom(format_args!(
                        concat!("unknown ", stringify!($name), " {:?}"),
                        name
                    ))
                })
            }
        }
    };
}
pub(crate) use named;
