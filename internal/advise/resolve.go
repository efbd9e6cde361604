package advise

// Resolve returns the clause that names the way out of every freeze.
func Resolve[T ~string](instance T) string {
	return Command("resolve %s", instance) + " shows its copies and how to keep one"
}
