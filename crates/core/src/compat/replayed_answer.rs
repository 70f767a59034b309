//! Passes a [`ReplayedAnswer`], a recorded model response that the proxy serves again, through the released
//! [`ProxyAnswer::Recorded`](crate::proxy::ProxyAnswer::Recorded), which holds only the JSON of a [`StoredAnswer`].
//!
//! A response that broke off has the further member `"broken_off": true` there. That form is neither stored nor sent.

use crate::json::Json;
use crate::proxy::{ReplayedAnswer, StoredAnswer};

const BROKEN_OFF: &str = "broken_off";

impl ReplayedAnswer {
    /// The JSON that the run hands to the proxy.
    pub(crate) fn to_released(&self) -> Json {
        if !self.is_broken_off {
            return self.response.to_json();
        }
        let mut answer = serde_json::json!(self.response);
        answer[BROKEN_OFF] = true.into();
        Json::from_value(&answer)
    }

    /// Parses the JSON that the run hands to the proxy. Returns `None` for a reference to a payload, and for an output
    /// that a person supplied in place of the model's response.
    pub fn from_released(answer: &Json) -> Option<Self> {
        let response = StoredAnswer::read(answer)?;
        // Only an error response that is not recorded as the call's output can have the member `broken_off`. Checking
        // the status first avoids parsing any other response twice.
        let is_broken_off =
            !StoredAnswer::is_recorded(response.status) && answer.to_value()[BROKEN_OFF] == true;
        Some(Self {
            response,
            is_broken_off,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_response_that_broke_off_has_the_member() {
        let cases = [
            (
                false,
                json!({"status": 502, "content_type": "text/plain", "body": "gone"}),
            ),
            (
                true,
                json!({"status": 502, "content_type": "text/plain", "body": "gone", "broken_off": true}),
            ),
        ];
        for (is_broken_off, packed) in cases {
            let answer = ReplayedAnswer::from_released(&Json::from_value(&packed)).unwrap();
            assert_eq!(answer.is_broken_off, is_broken_off);
            assert_eq!(answer.to_released().to_value(), packed);
        }
    }
}
