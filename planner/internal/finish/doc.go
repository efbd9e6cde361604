// Package finish turns an ordered draft into a plan: it numbers the operations, sorts the lines, and computes the
// summary and the digest. Begin at [Plan].
package finish
