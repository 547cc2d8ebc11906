import java.io.*;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.*;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.protocol.types.*;
import org.apache.kafka.common.requests.*;

/**
 * Sends each offered version of each request, and reads the response by Kafka's own schemas. Its argument is a broker that has the topic `a`.
 *
 * A request has one element in each array, so the server must read each level of it, and answers with most levels of the response.
 */
public class Versions {
    static String[] address;
    static Uuid topicID = Uuid.ZERO_UUID;

    static Object sample(String name, Type type) {
        if (type instanceof TaggedFields) return new TreeMap<Integer, Object>();
        if (type.isArray()) return new Object[] {sample(name, type.arrayElementType().get())};
        if (type instanceof Schema schema) {
            var struct = new Struct(schema);
            for (var field : schema.fields()) struct.set(field, sample(field.def.name, field.def.type));
            return struct;
        }
        var kind = type.toString();
        if (kind.contains("STRING")) return name.equals("subscribed_topic_regex") ? "" : name.equals("server_assignor") ? "range" : "a";
        if (kind.contains("RECORDS")) return null;
        if (kind.contains("BYTES")) return ByteBuffer.allocate(0);
        return switch (kind) {
            case "BOOLEAN" -> name.equals("validate_only");
            case "UUID" -> topicID;
            case "INT8" -> (byte) (name.equals("resource_type") ? 2 : 0);
            case "INT16" -> (short) (name.equals("acks") || name.equals("replication_factor") ? -1 : 0);
            case "INT32" -> 0;
            default -> 0L;
        };
    }

    static Struct ask(ApiKeys api, short version) throws IOException {
        var schema = api.messageType.requestSchemas()[version];
        var header = new RequestHeader(api, version, "versions", 7);
        var body = (Struct) sample("", schema);
        var request = ByteBuffer.allocate(header.size() + body.sizeOf());
        request.put(MessageUtil.toByteBufferAccessor(header.data(), header.headerVersion()).buffer());
        body.writeTo(request);
        try (var socket = new Socket(address[0], Integer.parseInt(address[1]))) {
            socket.setSoTimeout(30_000);
            var output = new DataOutputStream(socket.getOutputStream());
            output.writeInt(request.capacity());
            output.write(request.array());
            var input = new DataInputStream(socket.getInputStream());
            var response = ByteBuffer.wrap(input.readNBytes(input.readInt()));
            ResponseHeader.parse(response, api.responseHeaderVersion(version));
            var start = response.position();
            api.messageType.newResponse().read(new ByteBufferAccessor(response), version);
            if (response.hasRemaining()) throw new IOException(response.remaining() + " bytes are left");
            // Only these two responses are looked into.
            if (api != ApiKeys.API_VERSIONS && api != ApiKeys.METADATA) return null;
            return api.messageType.responseSchemas()[version].read(response.position(start));
        }
    }

    public static void main(String[] arguments) throws IOException {
        address = arguments[0].split(":");
        topicID = (Uuid) ((Struct) ask(ApiKeys.METADATA, (short) 12).getArray("topics")[0]).get("topic_id");
        var offers = new ArrayList<>(Arrays.stream(ask(ApiKeys.API_VERSIONS, (short) 0).getArray("api_keys")).map(Struct.class::cast).toList());
        // The other requests need the topic.
        offers.sort(Comparator.comparing(offer -> offer.getShort("api_key") == ApiKeys.DELETE_TOPICS.id));
        int count = 0;
        for (var offer : offers) {
            var api = ApiKeys.forId(offer.getShort("api_key"));
            for (short version = (short) Math.max(offer.getShort("min_version"), api.oldestVersion()); version <= offer.getShort("max_version"); version++) {
                try {
                    ask(api, version);
                    count++;
                } catch (IOException | RuntimeException error) {
                    throw new AssertionError(api + " " + version, error);
                }
            }
        }
        System.out.println(count);
    }
}
