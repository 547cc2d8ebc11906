import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepSettings
import Logging

extension ArgumentHelp {
    /// The help of the option `--cluster`.
    static var cluster: Self {
        "The name of the cluster. The default is LOCKSTEP_CLUSTER, or the only cluster on this host."
    }
}

extension ClientConfiguration {
    /// Returns the configuration with which a command reaches a cluster, from the settings `LOCKSTEP_…`.
    ///
    /// - Parameters:
    ///   - name: The name in the command's certificate, unless `LOCKSTEP_NAME` is set.
    ///   - cluster: The option `--cluster`, which overrides `LOCKSTEP_CLUSTER`.
    ///   - usualCluster: Returns the cluster if neither is given.
    static func ofCommand(
        _ name: String, cluster: String?,
        usualCluster: () throws -> String? = { try StatusAddress.all(inOne: nil).first?.cluster }
    ) throws -> ClientConfiguration {
        var settings = NodeSettings()
        if cluster != nil || !settings.isSet("LOCKSTEP_CLUSTER") {
            guard let cluster = try cluster ?? usualCluster() else {
                throw ProgramFailure("Name the cluster with --cluster, or with LOCKSTEP_CLUSTER.")
            }
            try ValidationError.check(clusterName: cluster)
            settings.override(with: "LOCKSTEP_CLUSTER=\(cluster)")
        }
        settings.fallBack("LOCKSTEP_NAME", to: name)
        return try settings.clientConfiguration()
    }
}

extension Logger {
    /// Returns the logger of a command that keeps running, which writes notices and worse to standard error.
    static func ofCommand(_ label: String) -> Logger {
        var logger = Logger(label: label, factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .notice
        return logger
    }
}
