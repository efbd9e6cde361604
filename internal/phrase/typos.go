package phrase

import "github.com/agext/levenshtein"

// Typos returns how many characters must be inserted, deleted or replaced to turn one word into the other.
func Typos(a, b string) int { return levenshtein.Distance(a, b, nil) }

// Nearest returns the first of the candidates with the fewest typos, unless those are more than maxTypos.
func Nearest[T any](candidates []T, maxTypos int, typos func(T) int) (best T, found bool) {
	for _, candidate := range candidates {
		if n := typos(candidate); n <= maxTypos {
			best, found, maxTypos = candidate, true, n-1
		}
	}
	return best, found
}
