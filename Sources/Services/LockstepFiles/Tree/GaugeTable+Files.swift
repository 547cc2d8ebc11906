import Lockstep

extension NodeStatus.GaugeTable {
    static let files = NodeStatus.GaugeTable(
        "Files", labels: [],
        columns: [
            Column("lockstep_files", heading: "Files", help: "The files, directories and links."),
            Column(
                "lockstep_files_used_bytes", heading: "Size",
                help: "The bytes that the files count against their capacity."),
            Column(
                "lockstep_files_capacity_bytes", heading: "Capacity", help: "The most bytes that the files may take."),
            Column("lockstep_files_open", heading: "Open", help: "The files that mounts have open."),
            Column("lockstep_files_locked", heading: "Locked", help: "The files that have a lock."),
        ])
}
