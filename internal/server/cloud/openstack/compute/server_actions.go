package compute

import (
	"cmp"
	"encoding/json"
	"net/http"
	"unicode/utf8"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// serverAction answers one action. argument is the JSON behind its name, which is often null.
type serverAction func(r *rest.Request, s *cloud.Server, argument json.RawMessage) error

// serverActions are the actions of POST /servers/ID/action, by name.
var serverActions = map[string]serverAction{
	"os-start": transition(cloud.Start), "os-stop": transition(cloud.Stop),
	"pause": transition(cloud.Pause), "unpause": transition(cloud.Unpause),
	"suspend": transition(cloud.Suspend), "resume": transition(cloud.Resume),
	"shelve": transition(cloud.Shelve), "shelveOffload": shelveOffload, "unshelve": unshelve,
	"rescue": rescue, "unrescue": transition(cloud.Unrescue),
	"lock": lock, "unlock": unlock,
	"reboot":  reboot,
	"rebuild": rebuild,
	"resize":  resize, "confirmResize": confirmResize, "revertResize": revertResize,
	"migrate": migrateCold, "os-migrateLive": migrateLive, "evacuate": evacuate, "os-resetState": resetState,
	"createImage":         createImage,
	"createBackup":        createBackup,
	"addSecurityGroup":    regroup((*cloud.View).AddSecurityGroup),
	"removeSecurityGroup": regroup((*cloud.View).RemoveSecurityGroup),
	"forceDelete":         forceDelete,
	"os-getConsoleOutput": consoleOutput,
	"os-getVNCConsole":    legacyConsole("vnc"),
	"os-getSPICEConsole":  legacyConsole("spice"),
	"os-getSerialConsole": legacyConsole("serial"),

	"changePassword":     lacking("Passwords are not set. Use a key pair, or the user data."),
	"trigger_crash_dump": lacking("Crash dumps can't be triggered."),
	"addFloatingIp":      lacking("There are no floating IP addresses."),
	"removeFloatingIp":   lacking("There are no floating IP addresses."),
	"addFixedIp":         lacking("A server keeps the addresses that it was made with."),
	"removeFixedIp":      lacking("A server keeps the addresses that it was made with."),
}

func serveAction(r *rest.Request) error {
	var body map[string]json.RawMessage
	if err := r.Decode(&body); err != nil {
		return err
	}
	if _, restores := body["restore"]; restores && len(body) == 1 { // Only this one is for a deleted server.
		return accepted(r, r.View.Restore(r.Context(), r.PathValue("id")))
	}
	s, err := r.View.Server(r.PathValue("id"))
	if err != nil {
		return err
	}
	if len(body) != 1 {
		return cloud.Errorf(cloud.Invalid, "Malformed request body: it must name one action.")
	}
	for name, argument := range body {
		if act := serverActions[name]; act != nil {
			return act(r, s, argument)
		}
		return cloud.Errorf(cloud.Invalid, "There is no such action: %.40s", name)
	}
	return nil
}

// accepted answers 202 unless there is an error.
func accepted(r *rest.Request, err error) error {
	if err != nil {
		return err
	}
	return r.Reply(http.StatusAccepted, nil)
}

func lacking(reason string) serverAction {
	return func(*rest.Request, *cloud.Server, json.RawMessage) error {
		return cloud.Errorf(cloud.NotImplemented, "%s", reason)
	}
}

func transition(t cloud.Transition) serverAction {
	return func(r *rest.Request, s *cloud.Server, _ json.RawMessage) error {
		return accepted(r, r.View.Change(r.Context(), s.ID, t, nil))
	}
}

func forceDelete(r *rest.Request, s *cloud.Server, _ json.RawMessage) error {
	return accepted(r, r.View.Delete(r.Context(), s.ID))
}

// shelveOffload has nothing to do, because shelving frees the host at once.
func shelveOffload(r *rest.Request, s *cloud.Server, _ json.RawMessage) error {
	offload := cloud.Transition{Action: "shelveOffload", From: []spec.Power{spec.Shelved}}
	return accepted(r, cmp.Or(r.View.RequireOperator(), offload.Check(s)))
}

func unshelve(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		Zone rest.Optional `json:"availability_zone"`
		Host string        `json:"host"`
	}
	if err := rest.Unmarshal(argument, &body); err != nil {
		return err
	}
	if err := cmp.Or(
		requireVersion(r, "availability_zone", 77, body.Zone.Value != nil), requireVersion(r, "host", 91,
			body.Host != ""),
	); err != nil {
		return err
	}
	return accepted(r, r.View.Unshelve(r.Context(), s.ID, body.Zone.Value, body.Host))
}

func rescue(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		AdminPass string `json:"adminPass"`
		Image     string `json:"rescue_image_ref"`
	}
	if err := rest.Unmarshal(argument, &body); err != nil {
		return err
	}
	if err := r.View.Rescue(r.Context(), s.ID, idOfRef(body.Image)); err != nil {
		return err
	}
	return r.OK(rest.Object{"adminPass": cloud.NewPassword(body.AdminPass).Text})
}

// lockedWithoutReason is the reason of a lock that a client gave none for.
const lockedWithoutReason = "locked by a client"

func lock(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		Reason string `json:"locked_reason"`
	}
	if r.Version >= 73 {
		if err := rest.Unmarshal(argument, &body); err != nil {
			return err
		}
	}
	if utf8.RuneCountInString(body.Reason) > cloud.MaxText {
		return invalidField("locked_reason", "it has 255 characters at most")
	}
	return accepted(r, r.View.Lock(r.Context(), s.ID, cmp.Or(body.Reason, lockedWithoutReason)))
}

func unlock(r *rest.Request, s *cloud.Server, _ json.RawMessage) error {
	return accepted(r, r.View.Lock(r.Context(), s.ID, ""))
}

func reboot(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		Type string `json:"type"`
	}
	if err := rest.Unmarshal(argument, &body); err != nil {
		return err
	}
	hard, known := map[string]bool{
		"HARD": true, "Hard": true, "hard": true, "SOFT": false, "Soft": false, "soft": false,
	}[body.Type]
	if !known {
		return invalidField("type", "it is SOFT or HARD")
	}
	return accepted(r, r.View.Reboot(r.Context(), s.ID, hard))
}

func rebuild(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		serverLabels
		firstBoot
		PreserveEphemeral rest.Bool `json:"preserve_ephemeral"` // Ephemeral disks are always kept.
	}
	if err := rest.Unmarshal(argument, &body); err != nil || body.ImageRef == "" {
		return cmp.Or(err, rest.Required("imageRef"))
	}
	attributes, err := body.attributes(r)
	userDataAsSent := *cmp.Or(body.UserData.Value, new(string))
	if err = cmp.Or(err, body.check(r), body.Metadata.checkKeys(metadataOf(s)),
		requireVersion(r, "key_name", 54, body.KeyName.Value != nil),
		requireVersion(r, "user_data", 57, body.UserData.Value != nil)); err != nil {
		return err
	}
	password := cloud.NewPassword(body.AdminPass)
	if err := r.View.Rebuild(r.Context(), s.ID, cloud.Rebuild{
		Image: idOfRef(body.ImageRef), Name: body.Name, Hostname: body.Hostname, Keypair: body.KeyName.Value,
		UserData: body.UserData.Value, Metadata: body.Metadata, Attributes: attributes, Password: password,
	}); err != nil {
		return err
	}
	if s, err = r.View.Server(s.ID); err != nil {
		return err
	}
	shown := showEditedServer(r, s)
	shown["adminPass"] = password.Text
	addSince(r, shown, 54, "key_name", rest.OrNull(r.View.NameOf(s.Block().Keypair)))
	addSince(r, shown, 57, "user_data", rest.OrNull(userDataAsSent))
	r.W.Header().Set("Location", r.Link("/v2.1/servers/"+s.ID))
	return r.Reply(http.StatusAccepted, rest.Object{"server": shown})
}

func resize(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		FlavorRef  rest.Text `json:"flavorRef"`
		DiskConfig *string   `json:"OS-DCF:diskConfig"` // The guest grows its own partitions.
	}
	if err := rest.Unmarshal(argument, &body); err != nil || body.FlavorRef == "" {
		return cmp.Or(err, rest.Required("flavorRef"))
	}
	attributes, err := (&serverLabels{DiskConfig: body.DiskConfig}).attributes(r)
	if err != nil {
		return err
	}
	return accepted(r, r.View.Resize(r.Context(), s.ID, idOfRef(string(body.FlavorRef)), attributes))
}

func confirmResize(r *rest.Request, s *cloud.Server, _ json.RawMessage) error {
	if err := r.View.Confirm(r.Context(), s.ID); err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}

func revertResize(r *rest.Request, s *cloud.Server, _ json.RawMessage) error {
	return accepted(r, r.View.Revert(r.Context(), s.ID))
}

func migrateCold(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		Host string `json:"host"`
	}
	if err := rest.Unmarshal(argument, &body); err != nil {
		return err
	}
	if err := requireVersion(r, "host", 56, body.Host != ""); err != nil {
		return err
	}
	return accepted(r, r.View.Migrate(r.Context(), s.ID, cloud.Migration{Host: body.Host}))
}

func migrateLive(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		Host  string    `json:"host"`
		Force rest.Bool `json:"force"`
		// The pool decides whether disks are copied, and its ratio whether they may be overcommitted.
		BlockMigration json.RawMessage `json:"block_migration"`
		DiskOverCommit rest.Bool       `json:"disk_over_commit"`
	}
	if err := rest.Unmarshal(argument, &body); err != nil {
		return err
	}
	if given := body.BlockMigration; given != nil && (r.Version < 25 || string(given) != `"auto"`) &&
		json.Unmarshal(given, new(rest.Bool)) != nil {
		return invalidField("block_migration", `it is true, false or, from microversion 2.25 on, "auto"`)
	}
	if body.Force {
		return cloud.Errorf(cloud.Invalid, "A migration can't be forced past the scheduler.")
	}
	return accepted(r, r.View.Migrate(r.Context(), s.ID, cloud.Migration{Live: true, Host: body.Host}))
}
