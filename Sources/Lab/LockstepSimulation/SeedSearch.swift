/// Returns the least seed for which `fails` is true; nil if there is none up to `bound`.
///
/// The test of a rule searches for a seed that fails without the rule. It does not pin the seed, because nearly every change
/// of a protocol changes what a seed does.
package func firstSeed(upTo bound: UInt64 = 1_000, where fails: (UInt64) -> Bool) -> UInt64? {
    (1...bound).first(where: fails)
}
