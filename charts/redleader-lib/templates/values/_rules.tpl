{{/*
Returns the validation rules for values, as YAML. `defaults` repeats values.yaml, which a template cannot read.
A rule applies to `values` (by path) and `variables` (environment variables, without REDLEADER_). It inherits the fields
of its `form`. The fields are:
  pattern     a regular expression that must match the whole text
  never       a regular expression that must not match any part of the text
  bytes       the maximum length
  oneOf       the allowed words, in any case
  words       words whose case is normalized
  must        the end of the error message
  verbatim    do not trim the text
  compact     remove all whitespace
  map, needs  the value is a map, with these required keys
  keys        also validate the keys, as those of labels and annotations
  references  also validate environment variables that contain `$(…)`
  literal     allow no placeholders, because the templates compute with the value
Unless the rule is `literal`, text with a placeholder is checked only against `never`.
*/}}
{{- define "redleader.internal.valueRules" -}}
{{- /* Image names that ko or Kustomize replaces. */ -}}
{{- $alias := `ko://\S+|[A-Z][A-Z\d_-]*(:[\w.-]+)?` -}}
{{- $perPod := `\$\(POD_([^N]|NAME\))` -}}
{{- $label := `[a-z0-9]([-a-z0-9]*[a-z0-9])?` -}}
{{- $port := `0*([1-9]\d{0,3}|[1-5]\d{4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5])` -}}
{{- $ipv4 := `(B\.){3}B` | replace "B" `(25[0-5]|(2[0-4]|1\d|[1-9]?)\d)` -}}
{{- $ipv6 := printf `\[((H:){6}(H:H|%s)|(H(:H){0,6})?::((H:){0,6}(H|%s))?)\]` $ipv4 $ipv4
  | replace "H" `[[:xdigit:]]{1,4}` -}}
{{- $node := printf `([\w.-]+|%s)(:(%s)?)?(/\d{0,9})?` $ipv6 $port -}}
{{- $user := `(([^\s,/?#@%]|%[[:xdigit:]]{2})*@)?` -}}
{{- $socket := `((redis|valkey)\+)?unix:///[^\s,?#]+(\?db=\d{1,9})?` -}}
{{- $registry := printf `([[:alnum:]]+([.-]+[[:alnum:]]+)*|%s)(:\d+)?` $ipv6 -}}
{{- $repository := printf `(%s/)?P(/P)*` $registry | replace "P" `[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*` -}}
{{- $command := `([^''"\\]|\\.|''[^'']*''|"([^"\\]|\\.)*"|(^|\s)#[^\n]*)+` -}}
{{- $host := printf `([\w.-]*\.)?[\d_-]*[A-Za-z][\w-]*\.?|0|127\.1|%s|%s` $ipv4 $ipv6 -}}
{{- $httpCheck := printf `(?i:http)://(%s)(:(%s)?)?([/?#]([^\p{Cc} ]| +[^\p{Cc} #])*)?` $host $port -}}
{{- $fileCheck := `(?i:file): *[^"''#\s]([^\s]| +[^#\s])*` -}}
{{- $check := printf `%s|%s|(?i:exec):%s` $httpCheck $fileCheck $command -}}
{{- $longUnit := `s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?` -}}
{{- $shellPath := `^(?i:file:) *([~\p{Pi}]|.*\$[A-Za-z_{].*/)` -}}
{{- $signals := "TERM, INT, QUIT, HUP, USR1, USR2, WINCH, PWR, KILL" -}}
{{- $signalWords := printf "%s, SIG%s" $signals (replace ", " ", SIG" $signals) -}}
{{- $blank := `[\pZ\p{Cf}]` -}}
defaults:
  global: {}
  openshift: false
  image: {repository: redleader}
  app: {image: ""}
  wrap: {enabled: false, exitOnFailure: false}
  appReady: {detect: true}
  proxy: {protocol: http, checkIstioPolicies: true}
  replicasService: {type: ClusterIP}
  ingress: {enabled: false}
  httpRoute: {enabled: false}
  redis: {existingSecretKey: password, tls: {enabled: false}}
  nodes: {count: 3}
  lease: {enabled: false}
  publish: {}
  pdb: {}
  rbac: {create: true}
  admissionPolicy: {}
  serviceAccount: {create: true}
  clockMargin: 10%
  listen: ":9797"
  logLevel: info
forms:
  text: {must: be text and not a list or a map}
  switch: {literal: true, pattern: '(?i)true|false|on|off|yes|no|', must: be true or false}
  condition:
    literal: true
    pattern: '(?i)true|on|yes'
    must: 'be true or false without quotes, because Helm ignores a condition that is text'
  notSwitch:
    verbatim: true
    never: '^\s*(?i:true|false|on|off|yes|no|0|1)\s*$'
    must: 'be a name or a path, and not a word for on or off: write the name, or remove the value'
  number: {literal: true, pattern: '\d{1,10}', from: 0, to: 4294967295, must: be a whole number from %d to %d}
  duration:
    literal: true
    pattern: '(?i)(\d{1,9}( *(ms|msec|millis)|(\.\d{1,3})? *({{ $longUnit }})) *)+'
    from: 1ms
    to: 24h
    must: 'be a duration from %s to %s, with units as in 500ms, 8s or 1m30s'
  name:
    pattern: '({{ $label }}(\.{{ $label }})*)?'
    bytes: 253
    must: 'be the name of a Kubernetes object: lowercase letters and digits, with - or . between them'
  namespace:
    pattern: '{{ $label }}'
    bytes: 63
    must: 'be the name of a namespace: up to 63 lowercase letters and digits, with - between them'
  annotation: {verbatim: true, keys: true, must: be text and not a list or a map}
  label:
    verbatim: true
    keys: true
    pattern: '([[:alnum:]]([\w.-]*[[:alnum:]])?)?'
    bytes: 63
    must: 'be the value of a label: up to 63 letters and digits, with - _ or . between them'
  image:
    pattern: '{{ $repository }}(:\w[\w.-]{0,127})?(@sha256:[0-9a-f]{64}|@sha512:[0-9a-f]{128})?|{{ $alias }}'
    must: 'be an image, such as registry.example/team/app:1.2, with its path in lowercase letters'
  digest: {pattern: 'sha256:[0-9a-f]{64}', must: 'be sha256: and 64 hexadecimal digits'}
  pullPolicy: {oneOf: [Always, IfNotPresent, Never]}
rules:
- map: true
  values: [securityContext, strategy.rollingUpdate, "volumeMounts[]", "rbac.rules[]", "ingress.hosts[]",
    "ingress.hosts[].paths[]", "ingress.tls[]", "httpRoute.rules[]", "httpRoute.rules[].matches[]",
    replicasService.spec]
- values: [resources.requests.*, resources.limits.*, app.resources.requests.*, app.resources.limits.*,
    nodes.resources.requests.*, nodes.resources.limits.*]
  compact: true
  pattern: '\+?(\d+\.?\d*|\.\d+) *([KMGTPE]i|[numkMGTPE]|[eE][-+]?\d+)?'
  must: 'be a quantity of Kubernetes, such as 100m or 32Mi'
- {verbatim: true, values: ["extraEnv[].value", "app.env[].value", settings.*, "app.command[]"]}
- form: annotation
  values: [commonAnnotations.*, serviceAccount.annotations.*, replicasService.annotations.*, ingress.annotations.*,
    httpRoute.annotations.*]
- values: ["extraEnv[].name", "app.env[].name"]
  pattern: '[ -<>-~]+'
  must: 'be the name of an environment variable: what follows = belongs under value'
- {map: true, needs: [name], values: ["extraEnv[]", "app.env[]", "httpRoute.parentRefs[]"]}
- {form: label, values: [commonLabels.*, serviceAccount.labels.*, replicasService.labels.*]}
- form: switch
  values: [openshift, gated, rolloutHandover, wrap.enabled, wrap.exitOnFailure, proxy.enabled, appReady.detect,
    app.serviceAccountToken, redis.tls.enabled, redis.tls.clientCertificate, nodes.enabled, lease.enabled, pdb.enabled,
    publish.label, publish.condition, publish.events, publish.deletionCost, rbac.create, serviceAccount.create,
    allReplicasStopped, ingress.enabled, httpRoute.enabled, admissionPolicy.enabled, proxy.checkIstioPolicies]
  variables: [ALLOW_UNSEEN_FAILOVER, EXIT_ON_FAILURE, KUBE_LABEL, KUBE_CONDITION, KUBE_EVENTS, KUBE_DELETION_COST,
    KUBE_STAY_READY]
- {form: switch, values: [redis.allowReplicatedNode], variables: [ALLOW_REPLICATED_NODE]}
- form: notSwitch
  values: [lease.name, publish.lease, redis.username, redis.existingSecret, redis.tls.existingSecret,
    nodes.existingSecret, global.imageRegistry, image.repository, ingress.className]
  variables: [LEASE, KUBE_LEASE, LEADERSHIP_FILE, REDIS_FILE, REDIS_USERNAME, REDIS_PASSWORD_FILE, REDIS_CA_FILE,
    REDIS_CERT_FILE, REDIS_KEY_FILE]
# Locks, zones and identities may be numbered, and true and false are commands.
- form: notSwitch
  never: '^\s*(?i:true|false|on|off|yes|no)\s*$'
  values: [lock]
  variables: [LOCK, ZONE, PREFER_ZONE, IDENTITY]
- form: notSwitch
  never: '^\s*(?i:on|off|yes|no|0|1)\s*$'
  values: [wrap.onElected, wrap.onSteppedDown]
  variables: [ON_ELECTED, ON_STEPPED_DOWN]
- form: name
  values: [redis.existingSecret, redis.tls.existingSecret, nodes.existingSecret, serviceAccount.name, workload.name,
    lease.name, publish.lease, ingress.className, "ingress.tls[].secretName"]
  variables: [KUBE_LEASE]
- variables: [LEASE]
  pattern: '(({{ $label }}/)?{{ $label }}(\.{{ $label }})*)?'
  must: 'be the name of a Lease: lowercase letters and digits, with - or . between them'
- values: [fullnameOverride]
  literal: true
  pattern: '[[:alnum:]]+(([ _-]+|\.)[[:alnum:]]+)*-?'
  must: 'be a name of letters, digits and -'
- values: [global.imageRegistry]
  pattern: '{{ $registry }}(/[a-z0-9][a-z0-9._-]*)*/?'
  must: 'be a host with an optional path, such as registry.example/mirror, without https://'
- values: [image.repository]
  pattern: '{{ $repository }}(@sha256)?|{{ $alias }}'
  must: 'be a repository in lowercase letters, such as registry.example/redleader: a tag belongs in image.tag, and a
    digest in image.digest'
- values: [image.tag]
  pattern: '\w[\w.-]{0,127}(@sha256:[0-9a-f]{64})?'
  must: 'be a tag of letters, digits and - _ . only: a digest belongs in image.digest'
- {values: [image.digest], form: digest}
- {values: [image.pullPolicy], form: pullPolicy}
- values: [lock, "redis.addresses[]"]
  variables: [LOCK, REDIS]
  references: true
  never: '{{ $perPod }}'
  must: 'not refer to an environment variable that differs between pods, since each pod could lead a lock of its own:
    write the name itself'
- values: [lock]
  variables: [LOCK]
  bytes: 512
  never: '^$|\p{Cc}|^{{ $blank }}|{{ $blank }}$|^".*"$|^''.*''$'
  must: 'be one line of up to 512 bytes, without quotes or invisible characters around it'
- values: [lock]
  variables: [LOCK]
  pattern: '[^{}]*(\{[^{}]+\}[^{}]*)?'
  never: ':redleader(:tagged)?$'
  must: 'have no braces but one {tag}, and not end in :redleader or :redleader:tagged'
- values: ["redis.addresses[]"]
  never: '^([A-Za-z+]+://)?[^/]*:[^/]*@'
  must: 'not have a password in it, which every reader of the release would see: put it in a Secret, and name that in
    redis.existingSecret'
- values: ["redis.addresses[]"]
  pattern: '(?i:(redis|valkey)s?://)?{{ $user }}{{ $node }}|{{ $socket }}'
  must: 'be one Redis node, as HOST:PORT, [IPV6]:PORT, or a URL with redis:// or rediss:// and without parameters'
- variables: [REDIS]
  pattern: '(((?i:(redis|valkey)s?://){{ $user }}{{ $node }}|{{ $socket }}|#[^\n]*)(\s*,\s*|\s+|$))+'
  must: 'be URLs with redis:// or rediss://, with commas between them'
- {values: [redis.username], variables: [REDIS_USERNAME], pattern: '[^\s\p{Cc}]+', must: be a name without white space}
- values: [redis.existingSecretKey]
  pattern: '\.?[\w-][\w.-]*'
  bytes: 253
  must: 'be a key of a Secret: letters, digits and - _ .'
- {form: duration, from: 100ms, values: [ttl], variables: [TTL]}
- form: duration
  values: [renewEvery, nodeTimeout, grace, connectTimeout, stopTimeout, wrap.hookTimeout]
  variables: [RENEW_EVERY, NODE_TIMEOUT, GRACE, CONNECT_TIMEOUT, STOP_TIMEOUT, HOOK_TIMEOUT]
- {form: duration, variables: [FAILURE_STOP_TIMEOUT]}
- {form: duration, to: 7d, values: [quarantine], variables: [QUARANTINE]}
- form: duration
  from: 0s
  values: [handoverDelay, finishTimeout, appReady.grace, proxy.drainTimeout, proxy.routingDelay]
  variables: [HANDOVER_DELAY, FINISH_TIMEOUT, HANDOVER_BUDGET, APP_GRACE, PROXY_DRAIN_TIMEOUT, ROUTING_DELAY]
- {form: duration, from: 10ms, values: [appReady.every], variables: [APP_READY_EVERY]}
- {form: duration, from: 0s, to: 31d, variables: [WAIT_AT_MOST, KEEP_FOR]}
- values: [clockMargin]
  variables: [CLOCK_MARGIN]
  literal: true
  compact: true
  pattern: '0*([1-4]?\d(\.\d)?|50(\.0)?) *%'
  never: '^[0. ]*%'
  must: 'be above 0% and up to 50%, with at most one decimal, such as 12.5%'
- {form: number, values: [maxFailedExtends, terminationGracePeriodSeconds], variables: [MAX_FAILED_EXTENDS]}
- {form: number, from: 1, values: [appReady.failures], variables: [APP_READY_FAILURES]}
- {form: number, from: 1, to: 1000000, values: [proxy.maxConnections], variables: [PROXY_MAX_CONNECTIONS]}
- {form: number, from: 1, to: 15, values: [nodes.count]}
- form: number
  from: 1
  to: 65535
  values: [app.port, "app.ports[].port", "app.ports[].servicePort", service.port, proxy.port]
  must: 'be a port number from %d to %d, such as 8080, and not a name'
- {form: number, to: 255, variables: [IF_HELD]}
- values: ["app.ports[].name"]
  pattern: '[a-z0-9]+(-[a-z0-9]+)*'
  never: '^[^a-z]*$'
  bytes: 15
  must: 'be the name of a port: up to 15 lowercase letters, digits and -, with at least one letter'
- values: [listen]
  variables: [LISTEN]
  literal: true
  pattern: '({{ $ipv4 }}|{{ $ipv6 }})?:{{ $port }}'
  must: 'be :PORT or ADDRESS:PORT with a port from 1 to 65535, such as :9797'
- variables: [CONTROL]
  words: ['off']
  pattern: 'off|@\S{1,107}|unix:(/[^/]|///)\S{0,105}|(127(\.\d+){3}|\[::1\]):{{ $port }}'
  must: 'be @NAME, unix:PATH, 127.0.0.1:PORT, or "off" in quotes'
- {variables: [CONTEXT], never: '\p{Cc}', must: be the name of a context in the kubeconfig}
- {variables: [KUBE_PROXY], pattern: '(http://([\w.-]+|{{ $ipv6 }})(:{{ $port }})?/?)?', must: 'be http://HOST:PORT'}
- variables: [APP_DETECT]
  never: '^[01]$'
  must: 'not be 0 or 1, which could mean a port: write on or off, or "1," for port 1'
- variables: [APP_DETECT]
  pattern: '(?i)on|off|true|false|yes|no||{{ $port }}( *, *{{ $port }})*,?'
  must: 'be on, off, or ports such as 8080,8443'
- variables: [APP_READINESS_PROBE, APP_STARTUP_PROBE]
  pattern: '\{.*\}'
  must: be an httpGet or tcpSocket probe as JSON in quotes
- variables: [KUBE_SERVICE_SELECTOR]
  pattern: '([\w./-]+ *= *[\w.-]*( *, *[\w./-]+ *= *[\w.-]*)*)?'
  must: 'be labels with commas between them, such as app=web,redleader.dev/role=leader'
- {variables: [REVISION], pattern: '[\w.-]{1,63}', must: 'be up to 63 letters, digits and - _ .'}
- values: [appReady.check]
  variables: [APP_READY]
  never: '{{ $shellPath }}'
  pattern: '{{ $check }}'
  must: 'be http://HOST:PORT/PATH, file:PATH with a full path, or exec:COMMAND'
- values: [proxy.startupCheck]
  variables: [PROXY_STARTUP_CHECK, READINESS_CHECK, LIVENESS_CHECK]
  never: '{{ $shellPath }}'
  pattern: '/([^\p{Cc} ]| +[^\p{Cc} #])*|\{.*\}|{{ $check }}'
  must: 'be a path such as /healthz, http://HOST:PORT/PATH, file:PATH with a full path, exec:COMMAND, or a Kubernetes
    Probe as JSON in quotes'
- values: [wrap.onElected, wrap.onSteppedDown]
  variables: [ON_ELECTED, ON_STEPPED_DOWN]
  literal: true
  references: true
  pattern: '{{ $command }}'
  never: '^#[^\n]*$'
  must: be a command in which each quote is closed
- values: [leadershipFile]
  pattern: '(/[^/:\p{Cc}]+){2,}'
  never: '\s#|/\.\.?(/|$)|^/redleader/'
  must: 'be a file in a directory of its own, such as /run/leadership/leader.json'
- variables: [LEADERSHIP_FILE, REDIS_FILE, REDIS_PASSWORD_FILE, REDIS_CA_FILE, REDIS_CERT_FILE, REDIS_KEY_FILE,
    KUBECONFIG]
  never: '^$|^["''~\p{Pi}]|^-----|://|\$[A-Za-z_{].*/|\s#|\n|[/.]$'
  must: 'be the path of a file, without ~ or $NAME, which only a shell replaces'
- values: ["preferZones[]"]
  variables: [ZONE]
  pattern: '[\w.-]{0,63}'
  must: 'be the name of one zone: up to 63 letters, digits and - _ .'
- variables: [PREFER_ZONE]
  pattern: '[\w.-]{1,63}( *, *[\w.-]{1,63})*,?'
  must: be names of zones with commas between them
- {variables: [IDENTITY], pattern: '[\w.-]+', bytes: 253, must: 'be a name of letters, digits and - _ .'}
- variables: [POD_NAME, POD_NAMESPACE, POD_UID]
  pattern: '[[:alnum:].-]+'
  bytes: 253
  must: 'be a name of letters, digits and - .'
- values: [wrap.stopSignal]
  variables: [STOP_SIGNAL]
  words: [{{ $signalWords }}]
  pattern: '(SIG)?({{ replace ", " "|" $signals }})'
  must: 'be one of {{ $signals }}'
- values: [wrap.onLost]
  variables: [ON_LOST]
  words: [stop, exit, signal={{ replace ", " ", signal=" $signalWords }}]
  pattern: 'stop|exit|signal=(SIG)?({{ replace ", " "|" $signals }})'
  must: 'be stop, exit, or signal= and one of {{ $signals }}'
- {values: [wrap.onExit], variables: [ON_EXIT], oneOf: [exit, restart, release]}
- {values: [mode], oneOf: [label, readiness, gate, all]}
- {values: [strategy.type], oneOf: [Recreate, RollingUpdate]}
- {values: ["app.ports[].protocol"], oneOf: [TCP, UDP, SCTP]}
- {values: [proxy.protocol], oneOf: [http, tcp]}
- {values: [proxy.forwardedFor], variables: [PROXY_FORWARDED_FOR], oneOf: [append, keep]}
- {values: [proxy.appAddress], oneOf: [pod]}
- {values: ["app.ports[].proxy"], oneOf: [http, tcp, none]}
- {values: [replicasService.type], oneOf: [ClusterIP, NodePort, LoadBalancer]}
- {values: [ingress.backend, httpRoute.backend], oneOf: [replicas, leader]}
- values: ["ingress.hosts[].host", "ingress.tls[].hosts[]", "httpRoute.hostnames[]"]
  pattern: '(\*\.)?{{ $label }}(\.{{ $label }})*'
  never: '^[\d.]+$'
  bytes: 253
  must: 'be a DNS name in lowercase letters, such as app.example.com, without a scheme, port or path'
- {values: ["ingress.hosts[].paths[].path"], pattern: '/.*', must: 'be a path that begins with /'}
- {values: ["ingress.hosts[].paths[].pathType"], oneOf: [Prefix, Exact, ImplementationSpecific]}
- variables: [PROXY, PEER_ADDRESS]
  references: true
  never: '^'
  must: 'not be set, because the proxy also needs container ports and preStop hooks: use proxy.enabled in the redleader
    chart or the library chart'
- {values: [logLevel], variables: [LOG_LEVEL], oneOf: [error, warn, info, debug, trace]}
- {variables: [LOG_FORMAT], oneOf: [auto, text, json]}
- {variables: [PRIORITY], oneOf: [high, medium, low]}
- {variables: [KEEP_AFTER], oneOf: [success, any]}
- {values: [wrap.stopTarget], variables: [STOP_TARGET], oneOf: [auto, all, program]}
- {values: [workload.kind], pattern: '[A-Z]\w+', must: 'be a kind, such as Deployment or StatefulSet'}
- {map: true, needs: [name, port], values: ["app.ports[]"]}
{{- end -}}

{{/*
A pattern for text that is replaced after rendering: by Kubernetes, envsubst, Flux, an Argo CD plugin or a CI pipeline.
*/}}
{{- define "redleader.internal.placeholder" -}}
\$\{[^{}]+\}|\$\([\w.-]+\)|\$[A-Z_][A-Z\d_]*|<[^\s<>]+>|#\{[^{}]+\}#?|__[A-Z][A-Z\d_]*__|%[A-Z_]{3,}%
{{- end -}}
