package transfer

import (
	"net/http"
	"slices"
	"time"

	"github.com/novaplan/novaplan/internal/server/api/budget"
)

// Paced returns a writer that enforces deadlines on the response while the request holds reserved memory.
func Paced(w http.ResponseWriter, reserved *budget.Reservation) http.ResponseWriter {
	return pacedWriter{w, reserved}
}

// pacedWriter times out on a client that doesn't read its response, because memory stays reserved until it does.
type pacedWriter struct {
	http.ResponseWriter
	reserved *budget.Reservation
}

// Write sends p in pieces, each with a deadline. It ends the request's turn first, because from here on the client sets
// the pace.
func (w pacedWriter) Write(p []byte) (written int, err error) {
	if w.reserved.Held() == 0 {
		return w.ResponseWriter.Write(p)
	}
	w.reserved.EndTurn()
	control := http.NewResponseController(w.ResponseWriter)
	for piece := range slices.Chunk(p, PieceSize) {
		_ = control.SetWriteDeadline(time.Now().Add(PieceWait)) // only connections have deadlines
		n, err := w.ResponseWriter.Write(piece)
		if written += n; err != nil {
			return written, err
		}
	}
	_ = control.SetWriteDeadline(time.Time{}) // a stream may be silent for longer
	return written, nil
}

// FlushError sends buffered data under the same deadline. It is called by http.ResponseController.
func (w pacedWriter) FlushError() error {
	control := http.NewResponseController(w.ResponseWriter)
	if w.reserved.Held() > 0 {
		_ = control.SetWriteDeadline(time.Now().Add(PieceWait))
		defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	}
	return control.Flush()
}

// Unwrap is for http.ResponseController.
func (w pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
