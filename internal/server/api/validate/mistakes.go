package validate

import (
	"net/http"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Mistakes lists everything that is wrong with a request. Each entry begins with the path of the offending field.
type Mistakes []string

// Error returns one line for each mistake.
func (m Mistakes) Error() string { return strings.Join(m, "\n") }

// Reject returns the error with which a request that has mistakes is answered.
func Reject(found Mistakes) error {
	return wire.ProblemOf(&wire.Error{Code: wire.CodeInvalid, Message: rejectMessage, Detail: found},
		http.StatusUnprocessableEntity, "")
}

// rejectMessage matches the message of huma's own validation.
const rejectMessage = "validation failed"
