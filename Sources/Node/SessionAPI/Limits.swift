// Limits of the HTTP API. Those of sessions are the commands' (`RequestBounds`).

package enum APILimits {
    /// Maximum size of a body: the largest session fits even if JSON needs six bytes for each byte.
    package static let bodyBytes = 512 * 1024
    /// Maximum number of parameters in a form. Valid requests have a few.
    static let parameters = 2_048
}
