package validate

import (
	"net/http"
	"slices"
)

// staleQuery is accepted on every GET, because a client in stale mode adds it to all of them.
const staleQuery = "stale"

// Query reports query parameters that are repeated or aren't among names. Ignoring them would be unsafe: with a
// misspelt id, for example, leadership would go to a member of the server's choice.
func Query(r *http.Request, names []string) Mistakes {
	var found Mistakes
	query := r.URL.Query()
	for name, values := range query {
		known := slices.Contains(names, name)
		switch {
		case !known && (name != staleQuery || r.Method != http.MethodGet):
			found = append(found,
				printablePath("query."+name)+": there is no such parameter"+Suggest(name, names))
		case len(values) > 1:
			found = append(found, printablePath("query."+name)+": is there twice")
		}
	}
	slices.Sort(found)
	return found
}
