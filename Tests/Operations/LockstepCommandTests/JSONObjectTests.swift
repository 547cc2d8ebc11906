import LockstepConsole
import Testing

@Suite("The JSON output of the commands")
struct JSONObjectTests {
    @Test("A JSON value is printed on one line, with escapes and sorted keys")
    func writesEveryKindOfValue() throws {
        let value: JSONObject = ["c": "say \"no\"\n", "a": 1, "b": 2.5, "d": [true, nil], "e": Double.nan]
        #expect(try value.line() == #"{"a":1,"b":2.5,"c":"say \"no\"\n","d":[true,null],"e":"nan"}"#)
    }
}
