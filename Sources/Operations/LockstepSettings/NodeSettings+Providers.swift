#if SwiftConfiguration
    import Configuration
    import Lockstep

    extension NodeSettings {
        /// Reads the keys `lockstep.cluster`, `lockstep.joinTimeout` and so on from the providers of swift-configuration. It needs
        /// the package's trait `SwiftConfiguration`. ``configuration()`` reports the mistakes.
        ///
        /// A provider cannot list its keys, so a misspelt key goes unnoticed. Log ``description`` to see the values in use.
        ///
        /// - Parameter providers: The sources. An earlier provider overrides a later one.
        public init(providers: [any ConfigProvider]) {
            for source in providers.reversed().map({ $0.snapshot() }) {
                for setting in Setting.all { read(setting, from: source) }
            }
        }

        private mutating func read(_ setting: Setting, from source: any ConfigSnapshot) {
            let key = AbsoluteConfigKey(["lockstep", setting.key])
            let origin = "`\(key)` of \(source.providerName)"
            for type: ConfigType in [.string, .int, .stringArray] {
                // The provider throws for a value of another type. A value that fits no type is reported below.
                guard let result = try? source.value(forKey: key, type: type) else { continue }
                guard let value = result.value else { return }
                guard let text = value.content.text else { continue }
                return values[setting.variable] = Value(text: text, origin: origin, isSecret: value.isSecret)
            }
            mistakes.append(
                LockstepError(
                    .invalidConfiguration,
                    "\(setting.variable) from \(origin) has the wrong type; it must be \(setting.form)."))
        }
    }

    extension ConfigContent {
        fileprivate var text: String? {
            switch self {
            case .string(let text): text
            case .int(let number): "\(number)"
            case .stringArray(let items): items.joined(separator: ",")
            default: nil
            }
        }
    }
#endif
