// Suggests the correct spelling of a misspelled word.

enum Spelling {
    /// Returns the word of `words` that is most similar to `word`; `nil` if none is similar enough.
    static func nearest(to word: String, among words: [String]) -> String? {
        let letters = letters(of: word)
        let distances = words.map {
            ($0, editDistance(between: letters, and: self.letters(of: $0)))
        }
        let best = distances.min { $0.1 < $1.1 }
        // Allow one error in a short word, two in a longer one. Allow none in a word such as "id",
        // which would match almost anything.
        guard let best, best.1 <= min(2, letters.count / 4) else { return nil }
        return best.0
    }

    /// Normalizes a word: `clusterID`, `cluster_id` and `cluster-id` are the same.
    private static func letters(of word: String) -> [Character] {
        word.lowercased().filter { $0 != "-" && $0 != "_" }
    }

    /// Counts the letters that are wrong, missing, added or swapped with the next one: the optimal
    /// string alignment distance.
    private static func editDistance(between left: [Character], and right: [Character]) -> Int {
        var rows = [Array(0...right.count)]
        for (i, letter) in left.enumerated() {
            var row = [i + 1]
            for (j, other) in right.enumerated() {
                let substitutionCost = rows[i][j] + (letter == other ? 0 : 1)
                var cost = min(rows[i][j + 1] + 1, row[j] + 1, substitutionCost)
                if i > 0, j > 0, letter == right[j - 1], left[i - 1] == other {
                    cost = min(cost, rows[i - 1][j - 1] + 1)
                }
                row.append(cost)
            }
            rows.append(row)
        }
        return rows[left.count][right.count]
    }
}
