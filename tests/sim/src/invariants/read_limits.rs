//! No consumer reads at or above the high watermark.

/// `read_to` is the offset after the last record of a response that reports `high_watermark`.
pub(crate) fn check(read_to: i64, high_watermark: i64) -> Result<(), String> {
    if high_watermark < read_to {
        return Err(format!(
            "read up to {read_to}, above the high watermark {high_watermark}"
        ));
    }
    Ok(())
}
