/// Returns an error message unless `url` is an HTTP or HTTPS URL with a host and only printable ASCII characters.
pub(super) fn url_error(url: &str) -> Option<String> {
    let after = ["https://", "http://"]
        .iter()
        .find_map(|scheme| url.strip_prefix(scheme));
    let named = after.is_some_and(|after| !after.starts_with(['/', ':', '?', '#']) && !after.is_empty());
    let written = url.bytes().all(|byte| byte.is_ascii_graphic());
    let right = "the URL must have the form https://HOST/PATH, in ASCII and without spaces";
    (!named || !written).then(|| right.to_owned())
}
