import LockstepTesting
import NIOHTTP1
import Testing

@testable import Lockstep
@testable import LockstepMonitoring

@Suite("The paths of the monitoring port", .timeLimit(.minutes(1)))
struct RoutesTests {
    @Test(
        "A joining node reports live but not ready, and serves metrics to other hosts only if allowed",
        arguments: [false, true])
    func remoteAccess(isAllowed: Bool) async {
        let configuration = NodeConfiguration(cluster: "shop", name: "a", expecting: 3)
        let routes = MonitoringRoutes(NodeMonitor(configuration), allowsRemoteAccess: isAllowed)
        #expect(await routes.respond(to: "/health/live", isLocal: false).status == .ok)
        let ready = await routes.respond(to: "/health/ready", isLocal: false)
        #expect(ready.status == .serviceUnavailable && ready.body.contains("joining") == isAllowed)
        for path in ["/", "/page.css", "/page.js", "/metrics", "/status.json"] {
            #expect(await routes.respond(to: path, isLocal: false).status == (isAllowed ? .ok : .forbidden))
        }
    }

    @Test("A node that has left is neither ready nor live")
    func afterLeaving() async throws {
        try await withCluster(of: 1) { nodes in
            let routes = MonitoringRoutes(nodes[0].lifecycle.monitor, allowsRemoteAccess: false)
            await nodes[0].leave()
            for path in ["/health/ready", "/health/live"] {
                #expect(await routes.respond(to: path, isLocal: true).status == .serviceUnavailable)
            }
        }
    }
}
