package rpcconn

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// These values are from libvirt's RPC protocol.
const (
	remoteProgram = 0x20008086
	procDownload  = 209
	procLifecycle = 318
	procDefine    = 350
	typeMessage   = 2
)

func xdrInts(values ...uint32) (out []byte) {
	for _, value := range values {
		out = binary.BigEndian.AppendUint32(out, value)
	}
	return out
}

// wirePacket is a packet as libvirtd sends it.
func wirePacket(proc, kind, serial, status uint32, payload string) []byte {
	return append(xdrInts(uint32(headerSize+len(payload)), remoteProgram, 1, proc, kind, serial, status), payload...)
}

// unpack lists what came through, as "kind serial payload".
func unpack(t interface{ Fatal(...any) }, stream []byte) (got []string) {
	for len(stream) > 0 {
		size := binary.BigEndian.Uint32(stream)
		kinds := map[uint32]string{packetReply: "reply", packetStream: "data", typeMessage: "event"}
		got = append(got, kinds[binary.BigEndian.Uint32(stream[offsetType:])]+" "+
			string(rune('0'+binary.BigEndian.Uint32(stream[offsetSerial:])))+" "+string(stream[headerSize:size]))
		stream = stream[size:]
	}
	return got
}

func TestRepliesComeBeforeTheirStreams(t *testing.T) {
	data := func(serial uint32, text string) []byte {
		return wirePacket(procDownload, packetStream, serial, statusContinue, text)
	}
	reply := func(serial, status uint32) []byte {
		return wirePacket(procDownload, packetReply, serial, status, "")
	}
	end := func(status uint32) []byte { return wirePacket(procDownload, packetStream, 3, status, "end") }
	event := wirePacket(procLifecycle, typeMessage, 0, statusOK, "started")
	other := wirePacket(procDefine, packetReply, 7, statusOK, "defined")
	for name, c := range map[string]struct {
		sent [][]byte
		want []string
	}{
		"in order": {[][]byte{reply(3, statusOK), data(3, "a"), data(3, "b")},
			[]string{"reply 3 ", "data 3 a", "data 3 b"}},
		"data first": {[][]byte{data(3, "a"), reply(3, statusOK), data(3, "b")},
			[]string{"reply 3 ", "data 3 a", "data 3 b"}},
		"much first": {[][]byte{data(3, "a"), data(3, "b"), data(3, ""), reply(3, statusOK)},
			[]string{"reply 3 ", "data 3 a", "data 3 b", "data 3 "}},
		"others pass": {[][]byte{data(3, "a"), event, other, reply(3, statusOK)},
			[]string{"event 0 started", "reply 7 defined", "reply 3 ", "data 3 a"}},
		"two streams": {[][]byte{data(3, "a"), data(4, "x"), reply(4, statusOK), reply(3, statusOK)},
			[]string{"reply 4 ", "data 4 x", "reply 3 ", "data 3 a"}},
		"after an error": {[][]byte{reply(3, statusOK), end(statusError), end(statusError), data(3, "a"), event},
			[]string{"reply 3 ", "data 3 end", "event 0 started"}},
		"after the last data": {[][]byte{data(3, ""), end(statusError), reply(3, statusOK), end(statusOK), other},
			[]string{"reply 3 ", "data 3 ", "reply 7 defined"}},
		"after a refusal": {[][]byte{reply(3, statusError), data(3, "a"), event},
			[]string{"reply 3 ", "event 0 started"}},
		"refused call": {[][]byte{data(3, "a"), reply(3, statusError), event}, []string{"reply 3 ", "event 0 started"}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := io.ReadAll(
				newReplyFirstReader(iotest.OneByteReader(bytes.NewReader(slices.Concat(c.sent...))), func() {}))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, unpack(t, got)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// TestNothingIsLostInOrder: whatever comes first, all of a stream comes through, in its order, after the reply.
func TestNothingIsLostInOrder(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(rapid.StringN(1, 50, 50), 0, 8).Draw(t, "data") // An empty packet ends the stream.
		early := rapid.IntRange(0, len(texts)).Draw(t, "before the reply")
		var sent []byte
		want := []string{"reply 3 "}
		for i, text := range texts {
			if i == early {
				sent = append(sent, wirePacket(procDownload, packetReply, 3, statusOK, "")...)
			}
			sent = append(sent, wirePacket(procDownload, packetStream, 3, statusContinue, text)...)
			want = append(want, "data 3 "+text)
		}
		if early == len(texts) {
			sent = append(sent, wirePacket(procDownload, packetReply, 3, statusOK, "")...)
		}
		got, err := io.ReadAll(newReplyFirstReader(bytes.NewReader(sent), func() {}))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, unpack(t, got)); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
	})
}

func TestAStreamThatIsNeverAnsweredEnds(t *testing.T) {
	packet := wirePacket(procDownload, packetStream, 3, statusContinue, string(make([]byte, 1<<20)))
	_, err := io.ReadAll(newReplyFirstReader(bytes.NewReader(bytes.Repeat(packet, 17)), func() {}))
	if !errors.Is(err, errStreamUnopened) {
		t.Errorf("17 MiB of an unanswered stream: %v", err)
	}
}
