"""Compression of objects in a single-member store: a pod takes 300 bytes instead of 2,500.

Pods and events are very similar, so they are compressed with a shared dictionary. The dictionary is
part of the storage format: changing it makes existing data unreadable.
"""

from __future__ import annotations

import zstandard

_MAGIC = b"\x28\xb5\x2f\xfd"
_COMMON = (
    b'{"apiVersion":"v1","kind":"Event","involvedObject":{"kind":"Pod","namespace":"default","name"'
    b':"","uid":"","apiVersion":"v1","resourceVersion":"1","fieldPath":"spec.containers{"},"reason"'
    b':"Scheduled","message":"Successfully assigned default/ to ","source":{"component":"default-sc'
    b'heduler"},"firstTimestamp":"2026-12-24T14:26:48Z","lastTimestamp":"2026-12-24T14:26:48Z","cou'
    b'nt":1,"type":"Normal","eventTime":null,"reportingComponent":"default-scheduler","reportingIns'
    b'tance":"","metadata":{"uid":"","creationTimestamp":"2026-12-24T14:26:48Z","name":""}}{"apiVer'
    b'sion":"v1","kind":"Pod","metadata":{"name":"","generateName":"","namespace":"default","labels'
    b'":{"app":"","pod-template-hash":""},"ownerReferences":[{"apiVersion":"apps/v1","kind":"Replic'
    b'aSet","name":"","uid":"","controller":true,"blockOwnerDeletion":true}],"uid":"","creationTime'
    b'stamp":"2026-12-24T14:26:48Z"},"spec":{"containers":[{"name":"","image":"","terminationMessag'
    b'ePath":"/dev/termination-log","terminationMessagePolicy":"File","resources":{},"imagePullPoli'
    b'cy":"IfNotPresent","volumeMounts":[{"name":"kube-api-access-","readOnly":true,"mountPath":"/v'
    b'ar/run/secrets/kubernetes.io/serviceaccount"}]}],"restartPolicy":"Always","dnsPolicy":"Cluste'
    b'rFirst","schedulerName":"default-scheduler","terminationGracePeriodSeconds":30,"securityConte'
    b'xt":{},"enableServiceLinks":true,"priority":0,"preemptionPolicy":"PreemptLowerPriority","serv'
    b'iceAccountName":"default","serviceAccount":"default","volumes":[{"name":"kube-api-access-","p'
    b'rojected":{"defaultMode":420,"sources":[{"serviceAccountToken":{"expirationSeconds":3607,"pat'
    b'h":"token"}},{"configMap":{"name":"kube-root-ca.crt","items":[{"key":"ca.crt","path":"ca.crt"'
    b'}]}},{"downwardAPI":{"items":[{"path":"namespace","fieldRef":{"apiVersion":"v1","fieldPath":"'
    b'metadata.namespace"}}]}}]}}],"tolerations":[{"key":"node.kubernetes.io/not-ready","operator":'
    b'"Exists","effect":"NoExecute","tolerationSeconds":300},{"key":"node.kubernetes.io/unreachable'
    b'","operator":"Exists","effect":"NoExecute","tolerationSeconds":300}],"nodeName":""},"status":'
    b'{"phase":"Running","qosClass":"BestEffort","conditions":[{"type":"PodReadyToStartContainers",'
    b'"status":"True","lastProbeTime":null,"lastTransitionTime":"2026-12-24T14:26:49Z"},{"type":"In'
    b'itialized","status":"True","lastProbeTime":null,"lastTransitionTime":"2026-12-24T14:26:49Z"},'
    b'{"type":"Ready","status":"True","lastProbeTime":null,"lastTransitionTime":"2026-12-24T14:26:4'
    b'9Z"},{"type":"ContainersReady","status":"True","lastProbeTime":null,"lastTransitionTime":"202'
    b'6-12-24T14:26:49Z"},{"type":"PodScheduled","status":"True","lastTransitionTime":"2026-12-24T1'
    b'4:26:49Z"}],"startTime":"2026-12-24T14:26:49Z","containerStatuses":[{"name":"","state":{"runn'
    b'ing":{"startedAt":"2026-12-24T14:26:49Z"}},"lastState":{},"ready":true,"restartCount":0,"imag'
    b'e":"","imageID":"","containerID":"docker://","started":true}],"podIP":"10.","podIPs":[{"ip":"'
    b'10."}]}}'
)
_DICTIONARY = zstandard.ZstdCompressionDict(_COMMON, dict_type=zstandard.DICT_TYPE_RAWCONTENT)
_DICTIONARY.precompute_compress(level=1)
_PACKER = zstandard.ZstdCompressor(
    level=1, dict_data=_DICTIONARY, write_content_size=True, write_checksum=False
)
_UNPACKER = zstandard.ZstdDecompressor(dict_data=_DICTIONARY)


def compress(text: bytes) -> bytes:
    """Compress an object's JSON. The result is copied, because zstandard's buffer is oversized."""
    return bytes(memoryview(_PACKER.compress(text)))


def decompress(value: bytes) -> bytes:
    """Return an object's JSON. A value that was never compressed is returned unchanged."""
    return _UNPACKER.decompress(value) if value.startswith(_MAGIC) else value
