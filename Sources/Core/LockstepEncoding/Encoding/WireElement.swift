/// The function that writes the elements of a collection, chosen once for all of them.
package struct WireElementWriter<Element: Encodable> {
    private let path: (inout WireWriter, Element) throws -> Void

    package init() {
        path =
            if let type = Element.self as? any WireWritable.Type {
                { try $0.write($1, as: type) }
            } else {
                { try $0.write($1) }
            }
    }

    package func write(_ element: Element, to writer: inout WireWriter) throws { try path(&writer, element) }
}

/// The function that reads the elements of a collection, chosen once for all of them.
package struct WireElementReader<Element: Decodable> {
    private let path: (inout WireReader) throws -> Element

    package init() {
        path =
            if let type = Element.self as? any WireReadable.Type {
                { try $0.read(Element.self, as: type) }
            } else {
                { try $0.read() }
            }
    }

    package func read(from reader: inout WireReader) throws -> Element { try path(&reader) }
}
