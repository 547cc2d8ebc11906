@_spi(Services) import Lockstep
import NIOHTTP1

/// The paths of a node's monitoring port.
actor MonitoringRoutes {
    private static let page: [String: HTTPResponse] = [
        "/": file(PackageResources.index_html, type: "text/html"),
        "/page.css": file(PackageResources.page_css, type: "text/css"),
        "/page.js": file(PackageResources.page_js, type: "text/javascript"),
    ]

    private let monitor: NodeMonitor
    private let password: String?
    /// The last answer for each path, with the time of the report that it shows. Readers of one report share the answer.
    private var answers: [String: (time: Int64, response: HTTPResponse)] = [:]

    init(_ monitor: NodeMonitor, password: String?) {
        self.monitor = monitor
        self.password = password
    }

    func respond(to request: HTTPRequest) async -> HTTPResponse {
        let path = request.path
        let mayRead = request.isLocal || password?.isPassword(guessedAs: request.password) == true
        func health(_ obstacle: String?) -> HTTPResponse {
            obstacle.map { HTTPResponse(.serviceUnavailable, mayRead ? "\($0)\n" : "unavailable\n") }
                ?? HTTPResponse(.ok, "ok\n")
        }
        let (state, obstacle) = monitor.readiness
        switch path {
        case "/health/live": return health(state == .out ? obstacle : nil)
        case "/health/ready":
            if let obstacle { return health(obstacle) }
            return health(await monitor.report().notReady)
        case _ where !mayRead && password != nil:
            return HTTPResponse(.unauthorized, "Send the monitoring password of this node, under any user name.\n")
        case _ where !mayRead:
            return HTTPResponse(.forbidden, "Ask at localhost, or set LOCKSTEP_MONITORING_PASSWORD on this node.\n")
        case "/metrics": return await answer(at: path, type: "text/plain; version=0.0.4") { $0.prometheusText }
        case "/status.json":
            return await answer(at: path, type: "application/json") { try StatusDocument($0).encoded() }
        default:
            return Self.page[path]
                ?? HTTPResponse(.notFound, "The paths are /, /metrics, /status.json, /health/live and /health/ready.\n")
        }
    }

    private func answer(at path: String, type: String, _ render: (NodeReport) throws -> String) async -> HTTPResponse {
        let report = await monitor.report()
        if let answer = answers[path], answer.time == report.time { return answer.response }
        do {
            let response = HTTPResponse(.ok, type: type, try render(report))
            answers[path] = (report.time, response)
            return response
        } catch {
            return HTTPResponse(.internalServerError, "\(error)\n")
        }
    }

    private static func file(_ bytes: [UInt8], type: String) -> HTTPResponse {
        HTTPResponse(.ok, type: type, String(decoding: bytes, as: UTF8.self))
    }
}
