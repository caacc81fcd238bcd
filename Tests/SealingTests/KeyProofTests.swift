import Testing

@testable import Sealing

@Suite("Proofs of keys")
struct KeyProofTests {
    @Test("are valid only for their nonce, their cluster and rings with the key")
    func proof() throws {
        let ring = try testRing()
        let (nonce, cluster) = (Array("1".utf8), Array("c".utf8))
        let proof = Array(ring.proof(of: nonce, cluster: cluster).utf8)
        #expect(ring.isValidProof(nonce, proof, cluster: cluster))
        let rotated = try ring.activating(entry(2).id)
        #expect(rotated.isValidProof(nonce, proof, cluster: cluster), "while keys are rotated")
        #expect(!ring.isValidProof(Array("2".utf8), proof, cluster: cluster))
        #expect(!ring.isValidProof(nonce, proof, cluster: Array("d".utf8)))
        #expect(!ring.isValidProof(nonce, Array(proof.dropLast()), cluster: cluster))
        #expect(!ring.isValidProof(nonce, [], cluster: cluster))
        #expect(!KeyRing(entry(9)).isValidProof(nonce, proof, cluster: cluster))
    }

    @Test("reveal nothing about the key")
    func silence() throws {
        let ring = try testRing()
        #expect(leaks(of: keyBytes(1), in: [ring.proof(of: [1], cluster: [2])]).isEmpty)
    }
}
