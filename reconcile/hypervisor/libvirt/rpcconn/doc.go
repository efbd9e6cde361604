// Package rpcconn makes a connection to libvirtd safe for the RPC library. New wraps a net.Conn in a Conn that makes up
// for these shortcomings:
//
//   - The library reports neither why a connection ended nor whether a request was sent. See Conn.Err and NotSentError.
//   - The library allocates whatever length a peer claims, so each packet's length is checked first (frames.go).
//   - The library needs a call's reply before the call's stream, which libvirtd doesn't guarantee (order.go).
//   - The library deadlocks on a packet that follows the end of its stream, so that is dropped (order.go).
//   - The library drops an error's domain and errno, so error packets pass through reply.Annotate.
//   - The library can't send to a domain's channel. See Conn.SendToStream.
//   - The library never ends a stream from which it only receives, so libvirtd would keep it. See Conn.FinishStream.
//   - libvirtd can crash if a connection ends while it is opening a stream. See Conn.AwaitStreamOpen.
//   - libvirtd can hang if a connection ends while a stream is open. See Conn.AbortStream.
package rpcconn
