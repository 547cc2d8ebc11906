import Lockstep

/// The settings, the systemd unit and the installer of one node.
struct HostFiles {
    /// The longest name of a cluster. The name of a user has at most 31 characters.
    static let clusterNameMax = 22

    let cluster: String
    let name: String
    let address: NodeAddress
    let seeds: [NodeAddress]
    /// The command of the service; nil for the store.
    let program: String?
    /// The value of the setting; nil for no window.
    let recoveryWindow: String?
    let isOnDisk: Bool
    /// The paths of the files for TLS at the store's ports; nil for plain text.
    let tls: (certificate: String, key: String)?

    /// The folders that `ProtectHome` and `PrivateTmp` of the unit hide from the service.
    static let hiddenFolders = ["/home/", "/root/", "/run/user/", "/tmp/", "/var/tmp/"]

    /// The texts by the names of their files.
    var all: [String: String] { ["settings": settings, "\(service).service": unit, "install": installer] }

    /// The name of the service, of its user and of its data directory.
    private var service: String { "lockstep-\(cluster)" }
    private var folder: String { "/etc/lockstep/\(cluster)/\(name)" }

    private var storeCommand: String {
        let options = [
            "--bind \(address.host) --kafka-port 9092 --password-file \(folder)/password", isOnDisk ? "--on-disk" : nil,
            tls.map { "--tls-certificate \($0.certificate) --tls-key \($0.key)" },
        ]
        return "lockstep store \(options.compactMap(\.self).joined(separator: " "))"
    }

    /// The lines of the installer that end it if the service could not read the files for TLS.
    private var tlsCheck: String {
        guard let tls else { return "" }
        return """
            for file in \(tls.certificate) \(tls.key); do
                runuser -u \(service) -- test -r $file && continue
                echo "The user \(service) cannot read $file. Put the file there, run 'chown \(service) $file', and install again." >&2
                exit 1
            done

            """
    }

    private var settings: String {
        """
        LOCKSTEP_CLUSTER=\(cluster)
        LOCKSTEP_NAME=\(name)
        LOCKSTEP_EXPECTING=\(seeds.count)
        LOCKSTEP_LISTEN=\(address)
        LOCKSTEP_SEEDS=\(seeds.map(\.description).joined(separator: ","))
        LOCKSTEP_FABRIC=tcp
        LOCKSTEP_SECURITY=tls:\(folder)
        LOCKSTEP_KEY_FILE=\(folder)/cluster.key
        LOCKSTEP_DATA_DIRECTORY=/var/lib/\(service)
        LOCKSTEP_MONITORING=127.0.0.1:9400
        LOCKSTEP_JOIN_TIMEOUT=2m
        LOCKSTEP_LEAVE_TIMEOUT=20s
        LOCKSTEP_FAILURE_TIMEOUT=1s

        """ + (recoveryWindow.map { "LOCKSTEP_RECOVERY_WINDOW=\($0)\n" } ?? "")
    }

    private var unit: String {
        """
        [Unit]
        Description=The node \(name) of the cluster \(cluster)
        Wants=network-online.target
        After=network-online.target nss-lookup.target
        # A node tries again for as long as the others are missing.
        StartLimitIntervalSec=0

        [Service]
        Type=exec
        User=\(service)
        ExecStart=\(program ?? storeCommand)
        Environment=LOCKSTEP_SETTINGS_FILE=\(folder)/settings
        StateDirectory=\(service)
        StateDirectoryMode=0700
        Restart=on-failure
        RestartSec=2
        # A restart mends neither lost state, nor an unfit host, nor wrong settings.
        RestartPreventExitStatus=DATAERR UNAVAILABLE CONFIG
        # Longer than LOCKSTEP_LEAVE_TIMEOUT.
        TimeoutStopSec=30
        MemoryMax=80%
        LimitNOFILE=65536
        # RDMA locks the memory of the rings.
        LimitMEMLOCK=infinity
        NoNewPrivileges=yes
        CapabilityBoundingSet=
        ProtectSystem=strict
        ProtectHome=yes
        PrivateTmp=yes

        [Install]
        WantedBy=multi-user.target

        """
    }

    private var installer: String {
        """
        # Installs and starts the node \(name). Run it as root on \(address.host).
        set -eu
        cd "$(dirname "$0")"
        if [ -e \(folder)/settings ]; then
            echo "\(folder) has a node already. Move that folder away to install again." >&2
            exit 1
        fi
        getent passwd \(service) >/dev/null || useradd --system --user-group --home-dir /var/lib/\(service) \(service)
        \(tlsCheck)install -d -m 755 /etc/lockstep /etc/lockstep/\(cluster)
        install -d -m 700 -o \(service) -g \(service) \(folder) /var/lib/\(service)
        install -m 600 -o \(service) -g \(service) authority.pem cluster.key node.key node.pem password settings \(folder)
        install -D -m 644 -t /etc/systemd/system \(service).service
        systemctl enable --now \(service)

        """
    }
}
