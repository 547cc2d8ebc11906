import ArgumentParser
import LockstepSettings

extension SettingFormat {
    /// Returns the value of an option that is written like a setting.
    func value(of text: String) throws -> Value {
        guard let value = parse(text) else { throw ValidationError("It must be \(form).") }
        return value
    }
}
