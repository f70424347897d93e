// The messages of the end-to-end tests, twin of cluster-tests/clients/node/corpus.js: message i is the same everywhere.
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import org.apache.rocketmq.client.apis.message.MessageView;

final class Corpus {
    static final int BODY_MAX = 4 << 20;
    private static final int[] SIZES = {1, 2, 3, 7, 64, 100, 255, 256, 257, 500, 1000, 1023, 1024, 1025, 1500, 2048};
    private static final String[] TAGS = {"red", "green", "blue", "TagA", ""};

    static int size(int i) {
        if (i % 2500 == 11) return BODY_MAX;
        if (i % 1000 == 7) return 1 << 20;
        if (i % 500 == 3) return 300000 + i % 977;
        if (i % 100 == 1) return 65536 - 3 + i % 7;
        return SIZES[i % SIZES.length];
    }

    static byte[] body(int i) {
        byte[] bytes = new byte[size(i)];
        for (int j = 0; j < bytes.length; j++) bytes[j] = (byte) (i * 31 + j * 7 + (j >> 8));
        return bytes;
    }

    static String tag(int i) { return TAGS[i % TAGS.length]; }

    static List<String> keys(int i) {
        if (i % 3 == 0) return new ArrayList<>();
        return i % 3 == 1 ? Arrays.asList("key-" + i) : Arrays.asList("key-" + i, "schlüssel-" + i);
    }

    static Map<String, String> properties(int i) {
        return Map.of("i", String.valueOf(i), "grüße", "welt-" + i + "-世界-😀", "empty-ish", " x ");
    }

    /** What differs, as one line; "" when the delivered message is message i to the last bit. */
    static String difference(int i, MessageView view) {
        ByteBuffer got = view.getBody();
        if (!got.equals(ByteBuffer.wrap(body(i)))) return "message " + i + ": body differs, " + got.remaining() + " bytes";
        if (!view.getTag().orElse("").equals(tag(i))) return "message " + i + ": tag " + view.getTag();
        if (!new TreeSet<>(view.getKeys()).equals(new TreeSet<>(keys(i)))) return "message " + i + ": keys " + view.getKeys();
        for (Map.Entry<String, String> p : properties(i).entrySet())
            if (!p.getValue().equals(view.getProperties().get(p.getKey())))
                return "message " + i + ": property " + p.getKey() + " is " + view.getProperties().get(p.getKey());
        return "";
    }
}
