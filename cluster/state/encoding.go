package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// ErrNewer means that data was written by a newer novaplan, so this one must not continue.
var ErrNewer = errors.New("the log was written by a newer novaplan: use that one, or a later")

// ErrCorrupt means that stored data is damaged.
var ErrCorrupt = errors.New("damaged data")

// commandVersion is the first byte of an encoded command. Four bytes of CRC-32C of the rest follow,
// then CBOR in core deterministic encoding.
const commandVersion = 1

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	encoder    = mustEncoder()
	decoder    = mustDecoder()
)

type envelope struct {
	At           time.Time `json:"at"`
	ClockStepped bool      `json:"clock_stepped,omitempty"`
	Command      Command   `json:"command"`
}

// EncodeCommand returns the bytes of a log entry: its time, its clock mark and its command. Equal
// entries give equal bytes.
func EncodeCommand(e Entry) ([]byte, error) {
	env := envelope{At: e.At.UTC().Round(0), ClockStepped: e.ClockStepped, Command: e.Command}
	body, err := encoder.Marshal(&env)
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	return frameBody(commandVersion, body), nil
}

// frameBody prefixes body with a version and a checksum.
func frameBody(version byte, body []byte) []byte {
	data := make([]byte, 5, 5+len(body))
	data[0] = version
	binary.BigEndian.PutUint32(data[1:], crc32.Checksum(body, castagnoli))
	return append(data, body...)
}

// DecodeCommand is the inverse of EncodeCommand; the caller sets Index and Term from the log. An unknown command, field
// or level yields ErrNewer, because skipping it would make members diverge. Damage yields ErrCorrupt.
func DecodeCommand(data []byte) (Entry, error) {
	return decodeCommand(data, func(body []byte) (env envelope, err error) {
		err = decode(body, &env)
		return env, err
	})
}

// CommandDecoder is DecodeCommand for the entries of a log. It is faster, and equal texts of consecutive entries share
// their memory. The zero value is ready for use by one goroutine.
type CommandDecoder struct {
	decodeBody func([]byte) (envelope, error)
}

// Decode is like DecodeCommand.
func (d *CommandDecoder) Decode(data []byte) (Entry, error) {
	if d.decodeBody == nil {
		d.decodeBody = newRowDecoder[envelope]()
	}
	return decodeCommand(data, d.decodeBody)
}

func decodeCommand(data []byte, decodeBody func([]byte) (envelope, error)) (Entry, error) {
	if len(data) < 5 {
		return Entry{}, fmt.Errorf("log entry of %d bytes: %w", len(data), ErrCorrupt)
	}
	if crc32.Checksum(data[5:], castagnoli) != binary.BigEndian.Uint32(data[1:]) {
		return Entry{}, fmt.Errorf("log entry: checksum: %w", ErrCorrupt)
	}
	if data[0] != commandVersion {
		return Entry{}, fmt.Errorf("log entry format %d: %w", data[0], ErrNewer)
	}
	env, err := decodeBody(data[5:])
	if err != nil {
		return Entry{}, fmt.Errorf("log entry: %w", err)
	}
	c := env.Command
	if c == (Command{}) {
		return Entry{}, fmt.Errorf("log entry: no known command: %w", ErrNewer)
	}
	if c.RaiseLevel != nil && c.RaiseLevel.Level > Level {
		return Entry{}, fmt.Errorf("level %d is needed, this novaplan has %d: %w", c.RaiseLevel.Level, Level, ErrNewer)
	}
	if c.Bootstrap != nil && c.Bootstrap.Level > Level {
		return Entry{}, fmt.Errorf("level %d is needed, this novaplan has %d: %w", c.Bootstrap.Level, Level, ErrNewer)
	}
	return Entry{At: env.At, ClockStepped: env.ClockStepped, Command: c}, nil
}

// decode unmarshals CBOR whose checksum was verified, so an unknown field means a newer writer.
func decode(data []byte, v any) error {
	err := decoder.Unmarshal(data, v)
	if _, ok := errors.AsType[*cbor.UnknownFieldError](err); ok {
		if e := findUnknownField(data, reflect.TypeOf(v), ""); e != nil {
			return e
		}
		return fmt.Errorf("%w (%v)", ErrNewer, err)
	}
	if err != nil {
		return fmt.Errorf("%w: %v", ErrCorrupt, err)
	}
	return nil
}

func mustEncoder() cbor.UserBufferEncMode {
	opts := cbor.CoreDetEncOptions()
	opts.Time = cbor.TimeRFC3339NanoUTC
	mode, err := opts.UserBufferEncMode()
	if err != nil {
		panic(err)
	}
	return mode
}

func mustDecoder() cbor.DecMode {
	mode, err := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
		MaxArrayElements:  1 << 24,
		MaxMapPairs:       1 << 20,
	}.DecMode()
	if err != nil {
		panic(err)
	}
	return mode
}
