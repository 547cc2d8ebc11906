import Glibc

/// A reader of the small files that the kernel provides.
public enum KernelFile {
    /// Returns the bytes of a file; none if the file cannot be read.
    package static func bytes(_ path: String) -> [UInt8] {
        // The files differ between kernels, and those of a process vanish with the process. Callers expect that.
        (try? InputFile(path).readToEnd()) ?? []
    }

    /// Returns the text of a file; nil if the file is empty or cannot be read.
    public static func text(_ path: String) -> String? {
        let bytes = bytes(path)
        return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }

    /// Returns a file's first line; nil if none can be read.
    package static func line(_ path: String) -> String? { text(path).map { String($0.prefix { $0 != "\n" }) } }

    /// The names in a folder, in order; none if there is no such folder.
    package static func names(in folder: String) -> [String] {
        guard let directory = opendir(folder) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if !name.hasPrefix(".") { names.append(name) }
        }
        return names.sorted()
    }
}
