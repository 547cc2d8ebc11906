import LockstepTesting
import NIOHTTP1
import Testing

@testable import Lockstep
@testable import LockstepMonitoring

@Suite("The paths of the monitoring port", .timeLimit(.minutes(1)))
struct RoutesTests {
    @Test(
        "A joining node reports live but not ready, and serves metrics to other hosts only with its password",
        // The credentials are ":a:b", "u:a:b", "u:a" and ":".
        arguments: [
            ("a:b", "Basic OmE6Yg==", .ok), ("a:b", "basic dTphOmI=", .ok), ("a:b", "Basic dTph", .unauthorized),
            ("a:b", "", .unauthorized), ("", "Basic Og==", .unauthorized), (nil, "Basic Og==", .forbidden),
        ] as [(String?, String, HTTPResponseStatus)])
    func remoteAccess(password: String?, authorization: String, status: HTTPResponseStatus) async {
        let configuration = NodeConfiguration(cluster: "shop", name: "a", expecting: 3)
        let routes = MonitoringRoutes(NodeMonitor(configuration), password: password)
        func get(_ path: String) async -> HTTPResponse {
            let head = HTTPRequestHead(
                version: .http1_1, method: .GET, uri: path, headers: ["Authorization": authorization])
            return await routes.respond(to: HTTPRequest(head, from: "10.0.0.1"))
        }
        #expect(await get("/health/live").status == .ok)
        let ready = await get("/health/ready")
        #expect(ready.status == .serviceUnavailable && ready.body.contains("joining") == (status == .ok))
        for path in ["/", "/page.css", "/page.js", "/metrics", "/status.json"] {
            #expect(await get(path).status == status)
        }
    }

    @Test("Printing the settings of the port shows no password")
    func passwordIsSecret() { #expect(!"\(Monitoring(listen: "0.0.0.0:1", password: "sesame"))".contains("sesame")) }

    @Test("A node that has left is neither ready nor live")
    func afterLeaving() async throws {
        try await withCluster(of: 1) { nodes in
            let routes = MonitoringRoutes(nodes[0].lifecycle.monitor, password: nil)
            await nodes[0].leave()
            for path in ["/health/ready", "/health/live"] {
                #expect(await routes.respond(to: HTTPRequest(path: path, isLocal: true)).status == .serviceUnavailable)
            }
        }
    }
}
