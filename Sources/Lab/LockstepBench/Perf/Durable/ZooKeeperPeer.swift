import Foundation
import LockstepConsole
import LockstepFleet

/// ZooKeeper, whose updates are `setData` requests for the root node.
struct ZooKeeperPeer: PeerSystem {
    static let name = "ZooKeeper"
    static let installation = (package: "zookeeper", file: "/usr/share/java/zookeeper.jar")

    var output: [UInt8] = []
    private(set) var answered = 0
    private var hasSession = false

    private static let (setData, anyVersion) = (5, -1)

    static func command(for server: PeerServer, among all: [PeerServer]) throws -> [String] {
        let settings = """
            tickTime=2000
            initLimit=10
            syncLimit=5
            dataDir=\(server.directory)
            clientPortAddress=\(server.host)
            clientPort=\(server.port)
            admin.enableServer=false
            \(all.map { "server.\($0.number)=\($0.host):\($0.port + 1):\($0.port + 2)\n" }.joined())
            """
        for (name, text) in ["zoo.cfg": settings, "myid": "\(server.number)"] {
            try text.write(toFile: "\(server.directory)/\(name)", atomically: false, encoding: .utf8)
        }
        return [
            "java", "-cp", "/usr/share/java/slf4j-nop.jar:\(installation.file)", "-Dzookeeper.jmx.log4j.disable=true",
            "org.apache.zookeeper.server.quorum.QuorumPeerMain", "\(server.directory)/zoo.cfg",
        ]
    }

    init() {
        // The size, the protocol, the last transaction seen, the timeout in milliseconds, and an empty session and password.
        for (value, bytes) in [(44, 4), (0, 4), (0, 8), (40_000, 4), (0, 8), (16, 4), (0, 16)] {
            output.append(bigEndian: value, bytes: bytes)
        }
    }

    mutating func sendUpdate(_ number: Int) -> Bool {
        guard hasSession else { return false }
        var request: [UInt8] = []
        request.append(bigEndian: number + 1)
        request.append(bigEndian: Self.setData)
        for field in [Array("/".utf8), DurableStep.payload] {
            request.append(bigEndian: field.count)
            request += field
        }
        request.append(bigEndian: Self.anyVersion)
        output.append(bigEndian: request.count)
        output += request
        return true
    }

    mutating func receiveFrame(_ input: ArraySlice<UInt8>) throws -> Int? {
        let size = 4 + input.bigEndian(at: 0)
        guard input.count >= size else { return nil }
        if hasSession {
            let code = Int32(truncatingIfNeeded: input.bigEndian(at: 16))
            guard code == 0 else { throw ProgramFailure("A server has refused an update with code \(code).") }
            answered += 1
        }
        hasSession = true
        return size
    }
}
