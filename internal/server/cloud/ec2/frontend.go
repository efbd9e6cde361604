package ec2

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/cloud"
)

// maxBody has room for the largest user data. A body is read before its sender is known, since the signature covers it.
const maxBody = 256 << 10

// Frontend implements api.Frontend.
type Frontend struct {
	cloud   *cloud.Cloud
	dry     *cloud.Cloud // for dry runs
	actions actions
	// turns keeps requests apart that would make the same thing twice. Only the leader serves, so a lock is enough.
	turns [64]sync.Mutex
}

// New returns the frontend of a cloud.
func New(c *cloud.Cloud) *Frontend {
	return &Frontend{cloud: c, dry: withoutEffect(c), actions: allActions()}
}

// request is one authenticated request.
type request struct {
	*cloud.View
	params
	frontend *Frontend
	exchange *api.Exchange
	region   string // as it was signed; any is accepted
}

// Serve implements api.Frontend.
func (fe *Frontend) Serve(w http.ResponseWriter, in *http.Request, exchange *api.Exchange) error {
	if in.URL.Path != "/ec2" && in.URL.Path != "/ec2/" {
		return &failure{http.StatusNotFound, "InvalidRequest", "EC2's endpoint is " + exchange.BaseURL() + "/ec2/."}
	}
	if in.Method != http.MethodGet && in.Method != http.MethodPost {
		w.Header().Set("Allow", "GET, POST")
		return &failure{http.StatusMethodNotAllowed, "UnsupportedHttpVerb", "EC2 takes GET and POST."}
	}
	r, err := fe.admit(in, exchange)
	if err != nil {
		return err
	}
	name := r.get("Action")
	answer, err := r.perform(in.Context(), name)
	if err != nil {
		return err
	}
	setHeaders(w, exchange)
	writeDocument(exchange.Paced(w), name+"Response", namespace,
		append(fields{"requestId", requestID(exchange)}, answer...))
	return nil
}

// admit checks the signature of a request, and reads its parameters.
func (fe *Frontend) admit(in *http.Request, exchange *api.Exchange) (*request, error) {
	sig, err := parseSignature(in)
	if err != nil {
		return nil, err
	}
	st, now := fe.cloud.Record.State(), time.Now()
	key, token := st.AccessKey(sig.key)
	if key == nil || !token.Live(st.Time, now) {
		return nil, refuseLogin(exchange, "access key "+sig.key+" is unknown, or has ended")
	}
	body, err := exchange.ReadBody(in.Context(), maxBody)
	if err != nil {
		return nil, err
	}
	secret, err := fe.cloud.Opener.Open(key.Secret)
	if err != nil {
		return nil, authFailure("The server can't open the secret of this access key: its secrets_key is missing, " +
			"or lacks the key that sealed it. Put that back, or make a new access key.")
	}
	if !sig.matches(in, body, secret) {
		return nil, refuseLogin(exchange, "wrong signature for access key "+key.ID)
	}
	if err := sig.checkTime(now); err != nil {
		return nil, err
	}
	return fe.newRequest(in, exchange, sig.region, body, key, token)
}

func (fe *Frontend) newRequest(
	in *http.Request, exchange *api.Exchange, region string, body []byte, key *state.AccessKey, token *state.Token,
) (r *request, err error) {
	if err := exchange.AdmitSigner(in.Context(), token); err != nil {
		return nil, err
	}
	r = &request{frontend: fe, exchange: exchange, region: region}
	r.params, err = parseParams(in.URL.RawQuery, string(body))
	if err != nil {
		return nil, err
	}
	r.View, err = fe.cloud.View(exchange.Caller(), key.Stack, exchange.RequestID())
	return r, err
}

// refuseLogin counts a failed login. Like EC2 it doesn't tell an unknown key from a wrong signature.
func refuseLogin(exchange *api.Exchange, reason string) error {
	message := "The access key or the signature is wrong, or the key has ended."
	if cloud.AsError(exchange.RefuseLogin(reason)).Kind == cloud.TooMany {
		message += " Many logins have failed from this address."
	}
	return authFailure(message)
}

// perform carries out an action.
func (r *request) perform(ctx context.Context, name string) (fields, error) {
	a, ok := r.frontend.actions[name]
	if !ok {
		return nil, noSuchAction(name)
	}
	if err := r.check(a.takes); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(name, "Describe") {
		if err := r.RequireOperator(); err != nil {
			return nil, err
		}
	}
	if !r.flag("DryRun") {
		return a.do(r, ctx)
	}
	r.View.Cloud = r.frontend.dry
	if _, err := a.do(r, ctx); err != nil && !errors.Is(err, errDryRun) {
		return nil, err
	}
	return nil, errDryRun
}

// Refuse implements api.Frontend.
func (fe *Frontend) Refuse(w http.ResponseWriter, _ *http.Request, exchange *api.Exchange, err error) {
	f := asFailure(err)
	message := fe.cloud.Redact(exchange.Caller(), f.message)
	setHeaders(w, exchange)
	w.WriteHeader(f.status)
	writeDocument(w, "Response", "", fields{
		"Errors", fields{"Error", fields{"Code", f.code, "Message", message}}, "RequestID", requestID(exchange),
	})
}

func setHeaders(w http.ResponseWriter, exchange *api.Exchange) {
	w.Header().Set("Content-Type", "text/xml;charset=UTF-8")
	w.Header().Set("X-Amzn-Requestid", requestID(exchange))
}

func requestID(exchange *api.Exchange) string {
	return strings.TrimPrefix(exchange.RequestID(), "req-")
}

// succeeded is the answer of an action that has nothing else to say.
func succeeded(err error) (fields, error) { return fields{"return", true}, err }
