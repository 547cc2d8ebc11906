import Lockstep
import LockstepSettings

extension Finding {
    /// Lists and checks a node's settings, and the data directory that they name. Returns nothing if none is given.
    static func ofSettings(_ settings: NodeSettings = NodeSettings()) -> [Finding] {
        guard !settings.isEmpty else { return [] }
        do {
            // No node can run with issued credentials, so they are the settings of an operator or a client.
            let isOfClient = (try? settings.clientConfiguration())?.key.isIssued == true
            let directory = isOfClient ? nil : try settings.configuration().dataDirectory
            let storage = directory.map { [ofDataDirectory($0)] } ?? []
            return settings.description.split(separator: "\n").map { .good("\($0).") } + storage
        } catch {
            return error.message.split(separator: "\n").map { .bad("A setting is wrong.", fix: String($0)) }
        }
    }
}
