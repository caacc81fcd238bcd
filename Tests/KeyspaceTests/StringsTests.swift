import Keyspace
import Testing

@Suite("Commands on strings")
struct StringsTests {
    private var run = Store()

    @Test(
        "fractions are added exactly",
        arguments: [
            ("0.1", "0.2", "0.3"), ("5.0e3", "-2E2", "4800"), ("-.5", "+0.5", "0"),
            ("1e-18", "5e-18", "0.00000000000000001"),
            ("1e31", "1e-9", "10000000000000000000000000000000"),
            ("17179869184", "-1.5", "17179869182.5"), ("0", "-1e-30", "0"),
        ]
    )
    func fractions(old: String, increment: String, sum: String) {
        var run = Store()
        #expect(run("SET n \(old); INCRBYFLOAT n \(increment)") == "OK; '\(sum)'")
        for text in ["", ".", "1e", "1x", "1.2.3", "nan", "1e9999"] {
            #expect(run("INCRBYFLOAT n \(text)") == "ERR value is not a valid float")
        }
    }

    @Test("SET stores, and GET, MGET and STRLEN read it back")
    mutating func setAndGet() {
        #expect(run("GET a; SET a 12; GET a; STRLEN a; STRLEN b") == "nil; OK; '12'; 2; 0")
        #expect(run("set b ; MGET a c b a") == "OK; ['12' nil '' '12']")
    }

    @Test("SET NX and SETNX store only what is absent, SET XX only what is present")
    mutating func conditions() {
        #expect(run("SET a 1 XX; SET a 1 nx; SET a 2 NX; GET a") == "nil; OK; nil; '1'")
        #expect(run("SET a 3 XX; SETNX a 4; SETNX b 5; MGET a b") == "OK; 0; 1; ['3' '5']")
    }

    @Test("SET GET returns the old value whether or not it stores")
    mutating func oldValue() {
        #expect(run("SET a 1 XX GET; GET a; SET a 1 GET") == "nil; nil; nil")
        #expect(run("SET a 2 GET; SET a 3 GET NX; GET a") == "'1'; '2'; '2'")
    }

    @Test("SET removes the expiry, KEEPTTL keeps it")
    mutating func keepTTL() {
        #expect(run("SET a 1 PX 500; SET a 2 KEEPTTL; PTTL a") == "OK; OK; 500")
        #expect(run("SET a 3; PTTL a; SET b 1 KEEPTTL; PTTL b") == "OK; -1; OK; -1")
    }

    @Test(
        "each way to give an expiry has its unit, and the last of a repeated option counts",
        arguments: [
            "SET a 1 EX 5", "SET a 1 PX 5000", "SET a 1 EXAT 1005", "SET a 1 PXAT 1005000",
            "SETEX a 5 1", "PSETEX a 5000 1", "SET a 1 EX x ex 5", "SET a 1 NX NX EX 5",
        ]
    )
    mutating func units(line: String) {
        #expect(run("\(line); PTTL a; GET a") == "OK; 5000; '1'")
    }

    @Test("a value expires exactly at its deadline, even before it is removed")
    mutating func deadline() {
        _ = run("SET a 1 PX 500")
        run.pass(499)
        #expect(run("GET a") == "'1'")
        run.pass(1)
        #expect(run("GET a; DBSIZE") == "nil; 1")
        #expect(run("SET a 2 XX; DBSIZE") == "nil; 0")
        #expect(run.keyspace.expiredCount == 1)
    }

    @Test("a deadline in the past deletes the key")
    mutating func pastDeadline() {
        #expect(run("SET a 1; SET a 2 PXAT 1000000; DBSIZE") == "OK; OK; 0")
        #expect(run("SET a 1; GETEX a EXAT 1; DBSIZE") == "OK; '1'; 0")
    }

    @Test("GETEX changes the expiry only on request, and GETDEL deletes")
    mutating func readAndChange() {
        #expect(run("SET a 1 PX 500; GETEX a; PTTL a") == "OK; '1'; 500")
        #expect(run("GETEX a PX 9 PX 900; PTTL a") == "'1'; 900")
        #expect(run("GETEX a PERSIST PERSIST; PTTL a; GETEX b PERSIST") == "'1'; -1; nil")
        #expect(run("GETDEL a; GETDEL a; DBSIZE") == "'1'; nil; 0")
    }

    @Test(
        "errors have the texts of Redis 7.0, and change nothing",
        arguments: [
            ("SET a b NX XX", "ERR syntax error"), ("SET a b EX", "ERR syntax error"),
            ("SET a b EX x", "ERR value is not an integer or out of range"),
            ("SET a b EX 0", "ERR invalid expire time in 'set' command"),
            ("SET a b EX -1", "ERR invalid expire time in 'set' command"),
            ("SET a b EX 9223372036854775807", "ERR invalid expire time in 'set' command"),
            ("SET a b EX 1 PX 1", "ERR syntax error"), ("SET a b EX 1 PX x", "ERR syntax error"),
            ("SET a b EX 1 EX 0", "ERR invalid expire time in 'set' command"),
            ("SET a b KEEPTTL EX 1", "ERR syntax error"),
            ("SET a b EX 1 KEEPTTL", "ERR syntax error"),
            ("SETEX a 0 b", "ERR invalid expire time in 'setex' command"),
            ("PSETEX a x b", "ERR value is not an integer or out of range"),
            ("GETEX a PERSIST EX 1", "ERR syntax error"), ("GETEX a NX", "ERR syntax error"),
        ]
    )
    mutating func mistakes(line: String, error: String) {
        #expect(run("SET a 1; \(line); GET a; TTL a") == "OK; \(error); '1'; -1")
    }

    @Test("APPEND creates or extends a value up to the limit, and keeps the expiry")
    mutating func append() {
        #expect(run("APPEND a ; GET a; APPEND a xy; PEXPIRE a 9") == "0; ''; 2; 1")
        #expect(run("APPEND a z; GET a; PTTL a") == "3; 'xyz'; 9")
        run.pass(9)
        #expect(run("APPEND a \(String(repeating: "v", count: 1_024)); PTTL a") == "1024; -1")
        let error = "ERR value is longer than 1024 bytes (limits.value-bytes)"
        #expect(run("APPEND a v; STRLEN a") == "\(error); 1024")
    }

    @Test("INCRBY counts from zero, keeps the expiry, and refuses other text and overflows")
    mutating func increment() {
        #expect(run("INCRBY a 5; PEXPIRE a 9; INCRBY a -7; GET a; PTTL a") == "5; 1; -2; '-2'; 9")
        let overflow = "ERR increment or decrement would overflow"
        #expect(run("INCRBY a \(Int64.min); GET a") == "\(overflow); '-2'")
        let notInteger = "ERR value is not an integer or out of range"
        for text in ["", "1.0", "01", "+1", "x", "9223372036854775808"] {
            #expect(run("INCRBY b \(text); EXISTS b") == "\(notInteger); 0")
            #expect(run("SET c \(text); INCRBY c 1; GET c") == "OK; \(notInteger); '\(text)'")
        }
    }
}
