package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// text is a codec for plain strings, so that the clients in other languages need no generated code.
type text struct{}

func (text) Name() string { return "proto" }

func (text) Marshal(message any) ([]byte, error) { return []byte(*message.(*string)), nil }

func (text) Unmarshal(data []byte, message any) error {
	*message.(*string) = string(data)
	return nil
}

// serveWork serves a unary method that knows nothing of redleader, and ignores cancellation.
//
// The request "ID MILLISECONDS FILLER" works for that time, and gets the answer "ID". The metadata `padding` returns
// as a trailer. The log is that of tests/programs/apps/server.go, without a token.
func serveWork(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	work := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var request string
		if err := decode(&request); err != nil {
			return nil, err
		}
		words := strings.SplitN(request, " ", 3)
		out.Println("start", words[0], 0, time.Now().UnixMicro())
		time.Sleep(time.Duration(number(words[1])) * time.Millisecond)
		out.Println("end", words[0], 0, time.Now().UnixMicro())
		return &words[0], grpc.SetTrailer(ctx, metadata.MD{"padding": metadata.ValueFromIncomingContext(ctx, "padding")})
	}
	server := grpc.NewServer(grpc.ForceServerCodec(text{}), grpc.MaxHeaderListSize(1<<20))
	methods := []grpc.MethodDesc{{MethodName: "Work", Handler: work}}
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "test.Worker", Methods: methods}, nil)
	return server.Serve(listener)
}

// callWork runs three callers on one channel to each address, without a retry policy, until it is killed.
//
// It prints "ID STATUS ERROR" for each call, as tests/programs/apps/client.go does. An ID begins with "go.ROUTE.",
// where ROUTE is the index of the address.
func callWork(cancels bool, addresses []string) {
	for route, address := range addresses {
		plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
		// An ingress controller routes by this name.
		host := grpc.WithAuthority("app.example.com")
		channel, err := grpc.NewClient(address, plaintext, host, grpc.WithNoProxy(), grpc.WithMaxHeaderListSize(1<<20))
		if err != nil {
			log.Fatal(err)
		}
		for caller := range 3 {
			go callRepeatedly(channel, fmt.Sprintf("go.%d.%d", route, caller), cancels && caller == 0)
		}
	}
	select {}
}

// callRepeatedly varies the calls: every fifth has metadata that needs CONTINUATION frames in both directions, and
// every seventh exceeds the initial flow-control window. If it cancels, it does so in every other call.
func callRepeatedly(channel *grpc.ClientConn, caller string, cancels bool) {
	for count := 1; ; count++ {
		name, milliseconds, padding, filler := caller, count*7%21, "", ""
		if count%5 == 0 {
			padding = strings.Repeat("~", 20_000)
		}
		if count%7 == 0 {
			filler = strings.Repeat("x", 100_000)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		isCancelled := cancels && count%2 == 0
		if isCancelled {
			name, milliseconds = caller+".cancelled", 300
			time.AfterFunc(20*time.Millisecond, cancel)
		}
		id := fmt.Sprintf("%s-%d-%d", name, count, time.Now().UnixMicro())
		request := fmt.Sprint(id, " ", milliseconds, " ", filler)
		var answer string
		var trailer metadata.MD
		ctx = metadata.AppendToOutgoingContext(ctx, "padding", padding)
		err := channel.Invoke(ctx, "/test.Worker/Work", &request, &answer, grpc.ForceCodec(text{}), grpc.Trailer(&trailer))
		cancel()
		isAnswered := err == nil && answer == id && strings.Join(trailer["padding"], "") == padding
		if isAnswered || (isCancelled && status.Code(err) == codes.Canceled) {
			out.Println(id, 200, "")
		} else {
			out.Printf("%s 0 %q %q", id, answer, fmt.Sprint(err))
		}
		time.Sleep(10 * time.Millisecond)
	}
}
