import Lockstep
import LockstepConsole

extension NodeStatus {
    /// The status as `lockstep status --json` prints it. Scripts rely on these keys, and on `null` for an absent value.
    ///
    /// `/status.json` is another document: it shows a `NodeReport`, and may change with the live page.
    var json: JSONObject {
        [
            "cluster": cluster,
            "beganNanoseconds": began.map { max(0, $0.nanoseconds) },
            "node": members[rank].name,
            "view": view,
            "rank": rank,
            "pollers": pollers.map(\.json),
            "members": members.map(\.json),
            "hearsMajority": hearsMajority,
            "tolerance": tolerance?.json,
            "mirror": mirror?.json,
            "changes": changes.map(\.json),
            "rdma": rdma?.json,
            "groups": groups.map(\.json),
        ]
    }
}

extension NodeStatus.Mirror {
    fileprivate var json: JSONObject {
        [
            "fence": "\(policy)", "isConnected": isConnected, "lagSeconds": lagSeconds, "lagBytes": lagBytes,
            "lacksWitness": lacksWitness, "obstacle": obstacle, "refusal": refusal,
        ]
    }
}

extension GroupStatus.FailureTolerance {
    fileprivate var json: JSONObject {
        [
            "failures": failures, "limitingGroup": limitingGroup.map { $0.name },
        ]
    }
}

extension NodeStatus.Poller {
    fileprivate var json: JSONObject {
        [
            "mode": mode.rawValue,
            "numaNode": numaNode,
        ]
    }
}

extension NodeStatus.RDMA {
    fileprivate var json: JSONObject {
        [
            "device": device,
            "port": port,
            "requests": requests,
            "doorbells": doorbells,
            "completions": completions,
            "wakes": wakes,
            "staged": staged,
        ]
    }
}

extension NodeStatus.Member {
    fileprivate var json: JSONObject {
        [
            "name": name,
            // A string, because the value is too large for the numbers of many JSON readers.
            "incarnation": "\(incarnation)",
            "process": processID,
            "role": role.rawValue,
            "labels": "\(labels)",
            "link": link.map { $0.rawValue },
            "linkReason": linkReason,
            "isHeard": isHeard,
        ]
    }
}

extension ClusterView.ChangeReport {
    fileprivate var json: JSONObject {
        [
            "view": view,
            "beganNanoseconds": max(0, began.nanoseconds),
            "accusations": accusations.map(\.json),
            "joined": joined,
            "left": left,
            "failed": failed,
            "silent": silent,
            "slow": slow,
            "leader": leader,
            "ballot": ballot,
            "steps": steps.map(\.json),
        ]
    }
}

extension ClusterView.ChangeReport.Accusation {
    fileprivate var json: JSONObject {
        ["accuser": accuser, "accused": accused, "reason": reason.rawValue]
    }
}

extension ClusterView.ChangeReport.Step {
    fileprivate var json: JSONObject {
        ["phase": phase.rawValue, "milliseconds": after / .milliseconds(1)]
    }
}

extension NodeStatus.Group {
    fileprivate var json: JSONObject {
        [
            "group": id.name,
            "type": schema.type,
            "methods": schema.methods.map(\.json),
            "status": status?.json,
        ]
    }
}

extension ActorSchema.Method {
    fileprivate var json: JSONObject {
        [
            "name": name,
            "isQuery": isQuery,
            "kind": kind.rawValue,
            "parameters": signature.dropLast(),
            "result": signature.last ?? "Void",
        ]
    }
}

extension GroupStatus {
    fileprivate var json: JSONObject {
        [
            "isActive": isActive,
            "poller": poller,
            "missing": missing,
            "placement": placement.json,
            "transfer": transfer?.json,
            "load": load?.json,
            "level": level,
            "updates": updates,
            "calls": calls,
            "entries": entries,
            "stateHash": stateHash?.hexadecimal,
            "slow": slow.map(\.json),
            "divergence": divergence?.json,
            "storage": storage?.json,
        ]
    }
}

extension GroupStatus.Load {
    fileprivate var json: JSONObject { ["bytes": bytes, "fraction": fraction, "seconds": duration / .seconds(1)] }
}

extension GroupStatus.Storage {
    fileprivate var json: JSONObject {
        [
            "holders": holders,
            "voters": voters,
            "awaited": awaited,
            "isRecovering": isRecovering,
            "version": version,
            "timeNanoseconds": time.map { $0.nanoseconds },
            "snapshotVersion": snapshotVersion,
            "bytes": bytes,
        ]
    }
}

extension JoinProgress {
    /// Returns the status of a joining node as JSON.
    func json(of address: StatusAddress) -> JSONObject {
        let joining =
            [
                "present": present,
                "expected": expected,
                "missing": missing,
                "missingSeeds": missingSeeds,
                "withoutMajority": withoutMajority,
                "keptOut": keptOut,
            ] as JSONObject
        return ["cluster": address.cluster, "node": address.node, "joining": joining]
    }
}

extension GroupStatus.Placement {
    fileprivate var json: JSONObject {
        [
            "name": name,
            "replicas": replicas,
            "restoring": restoring,
            "spares": spares,
            "suspension": suspension,
            "warnings": warnings,
        ]
    }
}

extension GroupStatus.Transfer {
    fileprivate var json: JSONObject {
        [
            "source": source,
            "bytes": bytes,
            "fraction": fraction,
            "seconds": duration / .seconds(1),
        ]
    }
}

extension GroupStatus.SlowMember {
    fileprivate var json: JSONObject {
        [
            "name": name,
            "positions": positions,
            "seconds": duration / .seconds(1),
        ]
    }
}

extension GroupStatus.Divergence {
    fileprivate var json: JSONObject {
        [
            "member": member,
            "firstUpdate": versions.lowerBound,
            "lastUpdate": versions.upperBound,
            "properties": properties,
            "keys": keys,
            "isRepaired": isRepaired,
        ]
    }
}
