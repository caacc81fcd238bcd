// The files of the dashboard. They are embedded in the executable, so that every node can serve
// them, whatever else fails.

enum Dashboard {
    static let page: HttpReply = {
        var reply = HttpReply(
            bytes: PackageResources.dashboard_html,
            type: "text/html; charset=utf-8"
        )
        // Loads nothing from other origins, and cannot be put into a frame of another page.
        let policy =
            "default-src 'none'; script-src 'self'; connect-src 'self'; "
            + "style-src 'self'; img-src data:; form-action 'self'; "
            + "base-uri 'none'; frame-ancestors 'none'"
        reply.headers = [("Content-Security-Policy", policy), ("Referrer-Policy", "no-referrer")]
        return reply
    }()

    /// The scripts as one file. `elements.js` turns on strict mode, so it comes first;
    /// `dashboard.js` starts the page, so it comes last.
    static let script = HttpReply(
        bytes: Array(
            [
                PackageResources.elements_js, PackageResources.formats_js,
                PackageResources.requests_js, PackageResources.rates_js, PackageResources.zones_js,
                PackageResources.charts_js, PackageResources.verdict_js, PackageResources.tiles_js,
                PackageResources.nodes_js, PackageResources.applications_js,
                PackageResources.policies_js, PackageResources.sessions_js,
                PackageResources.events_js, PackageResources.attempts_js,
                PackageResources.navigation_js, PackageResources.dashboard_js,
            ].joined()
        ),
        type: "text/javascript; charset=utf-8"
    )
    static let style = HttpReply(
        bytes: PackageResources.dashboard_css,
        type: "text/css; charset=utf-8"
    )
}
